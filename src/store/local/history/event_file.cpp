// SPDX-License-Identifier: MIT
#include "store/local/history/event_file.hpp"

#include "lease/event_json.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "store/local/history/open_holds.hpp"
#include "util/files/line_file.hpp"
#include "util/interrupt.hpp"
#include "util/text/wall_time.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstring>
#include <string_view>

namespace klock {
namespace {

constexpr off_t k_largest_log = off_t{2} << 20;
// The most bytes that are read from one file. klock never lets a log grow this large, but another program
// may.
constexpr off_t k_most_read = 5 * k_largest_log;
constexpr off_t k_sample = 2048;
constexpr int k_append_passes = 10;
constexpr std::size_t k_most_carried = 1000;
constexpr Duration k_lock_time = std::chrono::seconds(1);

Fd open_to_read(const std::string& path) {
  return Fd(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
}

// 0 if the file is not open.
ino_t inode_of(const Fd& file) {
  struct stat facts {};
  return file && fstat(file.get(), &facts) == 0 ? facts.st_ino : 0;
}

off_t size_of(const Fd& file) {
  struct stat facts {};
  return file && fstat(file.get(), &facts) == 0 ? facts.st_size : 0;
}

// Reads the whole lines from `offset` on, but only within the last k_most_read bytes, and
// advances `offset`.
Result<std::string> read_lines(const Fd& file, off_t& offset, const std::string& path) {
  constexpr std::size_t k_block = 65536;
  std::string found;
  if (!file) return found;
  offset = std::max(offset, size_of(file) - k_most_read);
  std::string text;  // from `offset` on
  for (const off_t end = offset + k_most_read; offset + std::ssize(text) < end;) {
    const std::size_t before = text.size();
    text.resize(before + k_block);
    const ssize_t got = pread(file.get(), text.data() + before, k_block, offset + static_cast<off_t>(before));
    if (got < 0) return path_failure("cannot read the log", path, errno);
    if (got == 0) break;
    text.resize(before + static_cast<std::size_t>(got));
    if (text.find('\n', before) == text.npos) continue;
    const std::size_t whole = text.rfind('\n') + 1;
    found.append(text, 0, whole);
    text.erase(0, whole);
    offset += static_cast<off_t>(whole);
  }
  return found;
}

// Whether the line's event is older than `utc_second`. Every line begins with its time, in a form that sorts
// as text, and comparing that text costs far less than parsing the line.
bool is_before(std::string_view line, std::string_view utc_second) {
  constexpr std::string_view k_start = R"({"time":")";
  return line.starts_with(k_start) && line.substr(k_start.size(), utc_second.size()) < utc_second;
}

void add_events(std::string_view lines, std::int64_t since_wall_ms, std::vector<Event>& events) {
  const std::string since = utc_time(since_wall_ms);
  const std::string_view second = std::string_view(since).substr(0, since.find('.'));
  while (!lines.empty()) {
    const std::string_view line = lines.substr(0, lines.find('\n'));
    lines.remove_prefix(line.size() + 1);
    if (is_before(line, second)) continue;
    if (auto event = parse_event(line); event && event->wall_ms() >= since_wall_ms)
      events.push_back(*std::move(event));
  }
}

// Up to `most` of the file's first bytes, and no more than have the time of its first event.
std::string head_of(const Fd& file, off_t most) {
  constexpr off_t k_time_size = 34;
  std::string head(static_cast<std::size_t>(std::clamp<off_t>(most, 0, k_time_size)), '\0');
  const ssize_t got = pread(file.get(), head.data(), head.size(), 0);
  head.resize(got < 0 ? 0 : static_cast<std::size_t>(got));
  return head;
}

// The file and the offset in it at which reading continues. As text it is INODE:OFFSET:HEAD.
struct Position {
  ino_t file = 0;
  off_t offset = 0;
  std::string head = {};  // tells the file from a later log that has got the same inode number

  bool is_in(const Fd& log) const {
    return file != 0 && file == inode_of(log) && head == head_of(log, offset);
  }
};

Position parse_position(std::string_view text) {
  Position position;
  const char* const end = text.data() + text.size();
  const char* next = std::from_chars(text.data(), end, position.file).ptr;
  if (next != end) next = std::from_chars(next + 1, end, position.offset).ptr;
  if (next != end) position.head.assign(next + 1, end);
  return position;
}

// Whether the k_sample bytes from `offset` on contain the first JSON members of an event.
bool has_event_at(const Fd& file, off_t offset) {
  std::array<char, k_sample> block;
  const ssize_t got = pread(file.get(), block.data(), block.size(), offset);
  const std::string_view start(block.data(), got < 0 ? 0 : static_cast<std::size_t>(got));
  std::size_t at = 0;
  for (const char* part : {R"({"time":")", R"(Z","event":")", R"(","name":")", R"(","key":")"})
    at = start.find(part, at);
  return at != std::string_view::npos;
}

// Whether there is an event near the start or near the end of the file. One is enough, as the other end may
// be damaged.
bool is_event_log(const Fd& file, off_t size) {
  return has_event_at(file, 0) || (size > k_sample && has_event_at(file, size - k_sample));
}

}  // namespace

EventFile::EventFile(const StateDirectory& directory, const char* name)
    : file_(directory, name, "log", is_event_log) {}

bool EventFile::exists() const {
  return access(file_.path().c_str(), F_OK) == 0;
}

// Rotates the full log, unless another process has locked it or rotated it already. A line that another
// process is about to write goes to the renamed file, which read() reads too.
void EventFile::make_room(const Fd& file) const {
  if (flock(file.get(), LOCK_EX | LOCK_NB) != 0) return;
  if (inode_of(open_to_read(file_.path())) != inode_of(file)) return;
  const std::string last = file_.path() + ".1";
  const Fd replaced = open_to_read(last);
  const bool renamed = file_.may_replace(last) && rename(file_.path().c_str(), last.c_str()) == 0;
  // The log cannot be renamed if `events.log.1` is another program's file, or if the directory is sticky and
  // the log is another user's. That user may still rotate the log, so we truncate it only once it is far too
  // large.
  if (!renamed && size_of(file) < 4 * k_largest_log) return;
  std::string lines;
  for (const Fd* part : {&replaced, &file}) {
    off_t start = 0;
    lines += read_lines(*part, start, last).value_or("");
  }
  if (!renamed && ftruncate(file.get(), 0) != 0) return;
  // Carry the open holds over by appending "open" lines to the file that we have just rotated. In the new
  // file such a line could outlast the line that ends its hold.
  for (const std::string& line : OpenHolds(lines).lines(k_most_carried)) append_line(file, line);
}

Status EventFile::append(const Event& event) const {
  auto opened = file_.open(O_APPEND);
  if (opened && opened->size >= k_largest_log) {
    make_room(opened->file);
    opened = file_.open(O_APPEND);
  }
  if (!opened) return Unexpected(std::move(opened).error());
  const Fd& file = opened->file;
  if (!has_room(file))
    return failure(ErrorKind::system, file_.path() + " would take the space that locks need");
  if (const int error = append_line(file, event.result_only ? OpenHolds::line_of(event) : event_json(event));
      error != 0)
    return path_failure("cannot write the log", file_.path(), error);
  return {};
}

bool EventFile::takes_events() const {
  const auto opened = file_.open(O_APPEND);
  return opened && has_room(opened->file);
}

Result<std::string> EventFile::lines_from(std::string& position) const {
  std::string lines;
  if (file_.path().empty()) return lines;
  Fd current;
  Fd last;
  // Open the current file first. If it is renamed before we open `events.log.1`, both descriptors have the
  // same inode, and we try again.
  for (int pass = 0; pass < k_append_passes; ++pass) {
    current = open_to_read(file_.path());
    if (!current && errno != ENOENT) return path_failure("cannot read the log", file_.path(), errno);
    last = open_to_read(file_.path() + ".1");
    if (!last || inode_of(last) != inode_of(current)) break;
  }
  const Position from = parse_position(position);
  const Fd& newest = current ? current : last;
  Position to{inode_of(newest), 0};
  const bool goes_on = from.is_in(newest);
  // If the file was truncated meanwhile, start from its beginning.
  if (goes_on && from.offset <= size_of(newest)) to.offset = from.offset;
  // The same inode with another head is either a truncated log or the log after two rotations. Only after the
  // rotations does `events.log.1` begin later than the file that we were reading.
  const bool was_truncated = !goes_on && from.file == to.file && head_of(last, from.offset) <= from.head;
  if (!goes_on && !was_truncated && current) {
    off_t start = from.is_in(last) ? from.offset : 0;
    KLOCK_TRY(older, read_lines(last, start, file_.path() + ".1"));
    lines = std::move(older);
  }
  KLOCK_TRY(newer, read_lines(newest, to.offset, file_.path()));
  position = std::to_string(to.file) + ":" + std::to_string(to.offset) + ":" + head_of(newest, to.offset);
  return lines + newer;
}

std::vector<Event> EventFile::open_holds(const EventFile& other) const {
  std::string lines;
  for (const EventFile* const log : {&other, this}) {
    std::string position;
    lines += log->lines_from(position).value_or("");
  }
  return OpenHolds(lines).events();
}

Fd EventFile::lock() const {
  auto opened = file_.open(O_APPEND);
  if (!opened) return {};
  const Instant limit = BootClock::now() + k_lock_time;
  while (flock(opened->file.get(), LOCK_EX | LOCK_NB) != 0) {
    if (BootClock::now() >= limit) return {};
    sleep_until(BootClock::now() + std::chrono::milliseconds(5), {});
  }
  return std::move(opened->file);
}

Result<EventPage> EventFile::read(const EventQuery& query) const {
  EventPage page;
  page.position = query.position;
  KLOCK_TRY(lines, lines_from(page.position));
  add_events(lines, query.since_wall_ms, page.events);
  const auto first = parse_event(std::string_view(lines).substr(0, lines.find('\n')));
  page.may_be_cut = std::ssize(lines) >= k_largest_log && (!first || first->wall_ms() > query.since_wall_ms);
  // A release is logged just after it happens, so the next holder may have logged first.
  page.sort_by_time();
  return page;
}

}  // namespace klock
