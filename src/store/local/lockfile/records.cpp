// SPDX-License-Identifier: MIT
#include "store/local/lockfile/records.hpp"

#include "lease/stored_json.hpp"
#include "proc/procfs.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/lockfile/enospc_fallback.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace klock {
namespace {

constexpr off_t k_hold_at = 0;
constexpr off_t k_stop_at = 4096;
constexpr off_t k_fence_at = 8128;
constexpr off_t k_waits_at = 8192;
constexpr std::size_t k_region = 4096;
constexpr std::size_t k_stop_size = 4032;
constexpr std::size_t k_fence_size = 32;
constexpr std::size_t k_wait_size = 512;
constexpr Ticket k_wait_slots = 1024;

constexpr off_t k_holders_at = k_waits_at + k_wait_slots * static_cast<off_t>(k_wait_size);
constexpr off_t k_holder_size = 8192;

// Where the records of a hold begin.
off_t base_of(HolderIndex index) {
  return index == k_exclusive_index ? 0 : k_holders_at + index * k_holder_size;
}

off_t wait_at(Ticket ticket) {
  return k_waits_at + static_cast<off_t>(ticket % k_wait_slots) * static_cast<off_t>(k_wait_size);
}

struct ProcessInfoLimits {
  std::size_t user, host, program, origin;
};

void add_process_info(JsonWriter& json, const ProcessInfo& who, const ProcessInfoLimits& limits) {
  json.add("user", who.user, limits.user);
  json.add("host", who.host, limits.host);
  json.add("pid", std::int64_t{who.pid});
  json.add("program", who.program, limits.program);
  json.add("origin", who.origin, limits.origin);
  if (!who.group.empty()) json.add("group", who.group);
}

void add_mode(JsonWriter& json, Mode mode) {
  if (mode != Mode::exclusive) json.add("mode", mode_name(mode));
}

std::optional<Milliseconds> elapsed_since(std::int64_t instant_ns) {
  const Duration elapsed = BootClock::now().time_since_epoch() - Duration(instant_ns);
  if (instant_ns == 0 || elapsed < Duration::zero()) return std::nullopt;
  return std::chrono::duration_cast<Milliseconds>(elapsed);
}

// A record that is kept in byte locks takes precedence, as the file may still contain the previous record.
std::string read_record(const LockFile& file, off_t offset, std::size_t limit) {
  std::string from_locks = read_text_in_locks(file.fd(), offset);
  return from_locks.empty() ? file.read(offset, limit) : from_locks;
}

std::string text_of(const StopRecord& record, std::size_t longest_reason) {
  JsonWriter json;
  json.add("id", record.id, 64);
  json.add("by", record.request.by, 512);
  json.add_flag("removed", record.removed);
  if (record.request.released) json.add_flag("released", true);
  json.add_flag("replaces", record.request.replaces);
  json.add("reason", record.request.reason, longest_reason);
  return json.text();
}

std::string text_of(const HoldRecord& record) {
  JsonWriter json;
  json.add("id", record.id, 64);
  json.add("proof", record.proof, 64);
  json.add("name", record.name, 600);
  json.add("key", record.key, 1200);
  if (record.prefix) json.add("prefix", *record.prefix, 200);
  add_process_info(json, record.who, {128, 255, 255, 255});
  json.add("since_ms", record.since_wall_ms);
  json.add("acquired_ns", record.acquired_ns);
  json.add_unsigned("fence", record.fence);
  add_mode(json, record.mode);
  if (record.slots != 0) json.add_unsigned("slots", record.slots);
  if (record.reserved_until_ns != 0) {
    json.add("reserved_until_ns", record.reserved_until_ns);
    if (record.detached) json.add_flag("detached", true);
    json.add("boot_id", record.boot_id, 64);
  }
  if (record.reclaims) json.add_flag("reclaims", true);
  if (record.left) json.add_flag("left", true);
  json.add_flags(record.who);
  if (record.left) json.remove("has_result");
  json.add("message", record.who.message);
  if (std::string text = json.text(); text.size() < k_region) return text;
  // The message gives way first. A group that is cut would be another group.
  json.add("message", "");
  if (json.text().size() >= k_region) json.remove("group");
  json.add("message", record.who.message, k_region - 1 - json.text().size());
  return json.text();
}

}  // namespace

Status write_hold(LockFile& file, const HoldRecord& record, HolderIndex index) {
  KLOCK_CHECK(file.write(base_of(index) + k_hold_at, text_of(record)));
  if (record.reserved_until_ns != 0) file.keep_fresh(Instant(Duration(record.reserved_until_ns)));
  return {};
}

void put_hold_in_locks(LockFile& file, HoldRecord record, HolderIndex index) {
  record.who.message = record.who.group = {};
  if (text_of(record).size() > k_longest_text_in_locks) record.name = record.key = {};
  put_text_in_locks(file.fd(), base_of(index) + k_hold_at, text_of(record));
}

void share_hold_in_locks(LockFile& file, HolderIndex index) {
  const off_t offset = base_of(index) + k_hold_at;
  put_text_in_locks(file.fd(), offset, read_text_in_locks(file.fd(), offset));
}

Status clear_hold(LockFile& file, HolderIndex index) {
  return file.write(base_of(index) + k_hold_at, "");
}

std::optional<HoldRecord> read_hold(const LockFile& file, HolderIndex index) {
  const std::string text = read_record(file, base_of(index) + k_hold_at, k_region);
  // Reject garbage early: a huge damaged file has many holder indexes, and the parser is slow on some texts.
  if (!text.starts_with("{\"")) return std::nullopt;
  const StoredJson object(text);
  if (!object.is_object()) return std::nullopt;
  HoldRecord record;
  record.id = object.text("id");
  record.proof = object.text("proof");
  record.name = object.text("name");
  record.key = object.text("key");
  if (object.has("prefix")) record.prefix = object.text("prefix");
  record.who = object.person();
  record.since_wall_ms = object.number("since_ms");
  record.acquired_ns = object.number("acquired_ns");
  record.fence = static_cast<std::uint64_t>(object.number("fence"));
  record.mode = object.mode("mode");
  record.slots = static_cast<std::size_t>(object.number("slots"));
  record.reserved_until_ns = object.number("reserved_until_ns");
  record.detached = object.flag("detached");
  record.boot_id = object.text("boot_id");
  record.reclaims = object.flag("reclaims");
  record.left = object.flag("left");
  if (record.id.empty()) return std::nullopt;
  return record;
}

bool was_hold_written(const LockFile& file, HolderIndex index) {
  const std::string start = file.read(base_of(index) + k_hold_at + 1, 32);
  return start.starts_with(R"("id":")") && start.find(R"(","proof":")") != std::string::npos;
}

HolderIndex holder_record_count(const LockFile& file) {
  const off_t size = file.size();
  return size <= k_holders_at
             ? 0
             : std::min((size - k_holders_at - 1) / k_holder_size + 1, LockFile::k_index_limit);
}

std::vector<HolderIndex> written_indexes(const LockFile& file, std::size_t most) {
  std::vector<HolderIndex> indexes;
  const HolderIndex limit = holder_record_count(file);
  for (HolderIndex index = 0; index < limit && indexes.size() < most; ++index) {
    const auto data = file.next_data(base_of(index));
    if (!data) break;
    index = (*data - k_holders_at) / k_holder_size;
    if (index < limit) indexes.push_back(index);
  }
  return indexes;
}

bool is_written_with(const LockFile& file, HolderIndex index, const std::string& id) {
  const std::string start = R"({"id":")" + id + '"';
  return file.read(base_of(index) + k_hold_at, start.size()) == start;
}

Status write_fence(LockFile& file, std::uint64_t fence) {
  return file.write(k_fence_at, std::to_string(fence));
}

std::uint64_t read_fence(const LockFile& file) {
  return leading_number<std::uint64_t>(file.read(k_fence_at, k_fence_size));
}

Status write_wait(LockFile& file, const WaitRecord& record) {
  JsonWriter json;
  json.add("ticket", record.ticket);
  json.add("since_ns", record.since_ns);
  if (record.overtaken)
    json.add_flag("overtaken", true);
  else if (record.offered_ns > 0)
    json.add("offered_ns", record.offered_ns);
  json.add("process", record.process);
  add_mode(json, record.mode);
  add_process_info(json, record.who, {48, 80, 80, 100});
  if (const std::string text = json.text(); text.size() < k_wait_size)
    return file.write(wait_at(record.ticket), text);
  json.remove("group");
  return file.write(wait_at(record.ticket), json.text());
}

std::optional<WaitRecord> read_wait(const LockFile& file, Ticket ticket) {
  const StoredJson object(file.read(wait_at(ticket), k_wait_size));
  // The region may still contain the record of an earlier waiter, so compare the ticket.
  if (!object.has("ticket") || object.number("ticket") != ticket) return std::nullopt;
  return WaitRecord{ticket,
                    object.person(),
                    object.mode("mode"),
                    object.number("since_ns"),
                    object.flag("overtaken"),
                    object.number("offered_ns"),
                    object.number("process")};
}

Delivery put_stop(LockFile& file, const StopRecord& record, HolderIndex index) {
  const off_t offset = base_of(index) + k_stop_at;
  if (file.write(offset, text_of(record, 2000))) return Delivery::written;
  put_text_in_locks(file.fd(), offset, text_of(record, k_longest_text_in_locks / 3));
  return Delivery::in_byte_locks;
}

std::optional<StopRecord> read_stop(const LockFile& file, const std::string& id, HolderIndex index) {
  const StoredJson object(read_record(file, base_of(index) + k_stop_at, k_stop_size));
  if (!object.is_object() || object.text("id") != id) return std::nullopt;
  return StopRecord{id, object.stop_request(), object.flag("removed")};
}

bool may_be_this_boot(const std::string& boot, Instant since, std::int64_t since_wall_ms) {
  const Instant now = BootClock::now();
  if (boot.empty() || boot_id().empty()) return since <= now;
  if (boot == boot_id()) return true;
  const std::int64_t booted_ms = wall_ms() - std::chrono::floor<Milliseconds>(now.time_since_epoch()).count();
  return since <= now && since_wall_ms > std::max<std::int64_t>(booted_ms, 0);
}

std::optional<Instant> reserved_until(const LockFile& file, const HoldRecord& record, HolderIndex index) {
  if (record.reserved_until_ns == 0) return std::nullopt;
  const Instant until{Duration(record.reserved_until_ns)};
  const Instant now = BootClock::now();
  if (until <= now || until - now > k_longest_reservation) return std::nullopt;
  if (!may_be_this_boot(record.boot_id, Instant(Duration(record.acquired_ns)), record.since_wall_ms))
    return std::nullopt;
  if (read_stop(file, record.id, index)) return std::nullopt;
  return until;
}

std::optional<Instant> detached_until(const LockFile& file, const HoldRecord& record, HolderIndex index) {
  return record.detached ? reserved_until(file, record, index) : std::nullopt;
}

void reserve(HoldRecord& record, Instant until) {
  record.reserved_until_ns = until.time_since_epoch().count();
  record.boot_id = boot_id();
}

Holder to_holder(const std::optional<HoldRecord>& record) {
  Holder holder;
  if (!record) return holder;
  holder.id = record->id;
  holder.fingerprint = record->id;
  holder.who = record->who;
  holder.since_wall_ms = record->since_wall_ms;
  holder.held = elapsed_since(record->acquired_ns);
  holder.fence = record->fence;
  holder.shares = record->mode != Mode::exclusive;
  holder.in_slot = record->mode == Mode::slots;
  return holder;
}

Holder to_holder(const HoldRecord& record, Instant until) {
  Holder holder = to_holder(record);
  holder.expires_in = std::chrono::ceil<Milliseconds>(until - BootClock::now());
  return holder;
}

bool belongs_to(const HoldRecord& record, std::string_view file_name) {
  return lock_file_name(record.key) == file_name;
}

std::string proof_of(const Token& token) {
  return sha256_hex(token.value);
}

Joiner joiner_of(const Token& token) {
  const std::string proof = proof_of(token);
  Joiner joiner = 0;
  std::from_chars(proof.data(), proof.data() + k_joiner_bits / 4, joiner, 16);
  return joiner;
}

}  // namespace klock
