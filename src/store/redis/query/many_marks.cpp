// SPDX-License-Identifier: MIT
#include "store/redis/query/many_marks.hpp"

#include "jobs/request_size.hpp"
#include "store/redis/client/cluster.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/schema/record.hpp"
#include "store/redis/wire/role_check.hpp"

namespace klock::redis {
namespace {

Io<std::vector<MarkOfLock>> read_whole_marks(LockReader& reader, const std::vector<MarkName>& names,
                                             const MarkScan& scan) {
  KLOCK_TRY(texts, reader.send_for_marks("GET", names, BootClock::now() + scan.timeout, {}));
  const std::int64_t now_ms = wall_ms();
  KLOCK_TRY(left, reader.send_for_marks("PTTL", names, BootClock::now() + scan.timeout, {}));
  std::vector<MarkOfLock> marks;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (texts[i].type == Reply::Type::nil || left[i].integer < -1) continue;
    Mark mark = parse_mark(names[i].key, texts[i].text, left[i].integer);
    if (mark.until_wall_ms == 0)
      mark.until_wall_ms = now_ms + mark.expires_in.value_or(k_life_of_endless_mark).count();
    marks.push_back({names[i].lock.key, std::move(mark)});
  }
  return marks;
}

Io<void> scan_server(const Topology& server, const RoleCheck& check, LockReader& reader,
                     const MarkScan& scan) {
  // One pattern covers both forms of a mark's key.
  const std::string pattern = '*' + literal_pattern(scan.start) + "*:once:*";
  MarkPartSize size(scan.timeout);
  Client client(server, scan.start, {}, check);
  std::size_t connections = 0;
  for (std::string cursor = "0";;) {
    const Instant begun = BootClock::now();
    auto found = client.command({"SCAN", cursor, "MATCH", pattern, "COUNT", std::to_string(size.get())},
                                begun + scan.timeout, {});
    if (!found && found.error().cause == Cause::no_permission)
      found.error().error.hint = "give this user the permission +scan";
    KLOCK_CHECK(found);
    // A cursor means nothing to a server that has restarted or taken over.
    if (cursor != "0" && client.connections() != connections)
      return fault(Cause::final, ErrorKind::unreachable, "the connection broke while klock listed the keys",
                   "try again");
    connections = client.connections();
    std::vector<MarkName> names;
    for (const Reply& key : found->at(1).items)
      if (auto name = parse_once_key(key.text);
          name && name->first.starts_with(scan.start) && scan.is_wanted(name->first, name->second))
        names.push_back({{{}, std::move(name->first)}, std::move(name->second)});
    KLOCK_TRY(marks, read_whole_marks(reader, names, scan));
    size.note(BootClock::now() - begun);
    if (Status passed = scan.on_marks(marks); !passed)
      return Unexpected(Fault{Cause::final, std::move(passed).error()});
    cursor = found->text_at(0);
    if (cursor == "0") return {};
  }
}

// A server of a Cluster answers SCAN with the keys of its own slots, and redirects nobody. If the prefix has
// a hash tag, all marks share one slot, so a request for any of them shows whether this is their server.
Io<void> check_has_all_marks(const Topology& server, LockReader& reader, const MarkScan& scan) {
  const Instant deadline = BootClock::now() + scan.timeout;
  if (slot_part(scan.start) != scan.start) {
    KLOCK_CHECK(reader.send_for_marks("GET", {{{{}, scan.start}, k_pause_key}}, deadline, {}));
    return {};
  }
  Pipeline out;
  out.add({"HELLO", "2"});
  out.add({"CLUSTER", "SLOTS"});
  KLOCK_TRY(replies, Client(server, scan.start).commands(out, deadline, {}));
  const bool shares_keys = replies[1].is_error() ? hello_field(replies[0], "mode") == "cluster"
                                                 : SlotMap(replies[1], {}).masters().size() > 1;
  if (!shares_keys) return {};
  return fault(Cause::final, ErrorKind::config,
               "the server is part of a Redis Cluster, and has only some of the marks",
               "use redis-cluster:// with some of its hosts");
}

bool have_same_masters(const SlotMap& one, const SlotMap& other) {
  for (std::uint16_t slot = 0; slot < k_slots; ++slot) {
    const RedisUrl* const first = one.master_of(slot);
    const RedisUrl* const second = other.master_of(slot);
    if (first == nullptr || second == nullptr || describe_endpoint(*first) != describe_endpoint(*second))
      return false;
  }
  return true;
}

struct MarkWrite {
  const MarkOfLock* of;
  std::int64_t life_ms;
};

// Gives the arguments of a SET with `condition`.
auto set_if(const char* condition) {
  return [=](const MarkWrite& write) {
    const Mark& mark = write.of->mark;
    return std::vector<std::string>{mark_json(mark.who, mark.is_fixed, mark.note, 0, mark.since_wall_ms),
                                    "PX", std::to_string(write.life_ms), condition};
  };
}

}  // namespace

Io<void> scan_mark_keys(const Topology& topology, LockReader& reader, const MarkScan& scan) {
  const auto* const cluster = std::get_if<ClusterUrl>(&topology);
  if (cluster == nullptr) {
    KLOCK_CHECK(check_has_all_marks(topology, reader, scan));
    return scan_server(topology, {}, reader, scan);
  }
  KLOCK_TRY(before, ask_slots(cluster->nodes, nullptr, BootClock::now() + scan.timeout, {}));
  for (const RedisUrl& master : before.masters()) KLOCK_CHECK(scan_server(master, {{}, true}, reader, scan));
  KLOCK_TRY(after, ask_slots(cluster->nodes, nullptr, BootClock::now() + scan.timeout, {}));
  if (have_same_masters(before, after)) return {};
  return fault(Cause::final, ErrorKind::not_ready,
               "a slot has no master, or has got another while klock listed the keys", "try again later");
}

Io<std::size_t> merge_mark_keys(LockReader& reader, const std::vector<MarkOfLock>& marks, Instant deadline,
                                Interrupt interrupt) {
  const auto send = [&](std::string_view command, const std::vector<MarkWrite>& writes, const auto& words) {
    std::vector<MarkName> names;
    for (const MarkWrite& write : writes) names.push_back(write.of->name());
    return reader.send_for_marks(command, names, deadline, interrupt,
                                 [&](std::size_t i) { return words(writes[i]); });
  };
  std::vector<MarkWrite> all, present, replaced, extended;
  for (const MarkOfLock& one : marks)
    all.push_back({&one, std::max<std::int64_t>(one.mark.until_wall_ms - wall_ms(), 1)});
  KLOCK_TRY(set, send("SET", all, set_if("NX")));
  for (std::size_t i = 0; i < all.size(); ++i)
    if (set[i].type == Reply::Type::nil) present.push_back(all[i]);
  KLOCK_TRY(left, send("PTTL", present, [](const MarkWrite&) { return std::vector<std::string>(); }));
  for (std::size_t i = 0; i < present.size(); ++i)
    if (const auto [of, life_ms] = present[i]; of->replaces)
      replaced.push_back({of, std::max<std::int64_t>(life_ms, left[i].integer)});
    else if (left[i].integer >= 0 && left[i].integer + k_same_expiry.count() < life_ms)
      extended.push_back(present[i]);
  KLOCK_CHECK(send("SET", replaced, set_if("XX")));
  KLOCK_CHECK(send("PEXPIRE", extended, [](const MarkWrite& write) {
    return std::vector<std::string>{std::to_string(write.life_ms)};
  }));
  return all.size() - present.size();
}

}  // namespace klock::redis
