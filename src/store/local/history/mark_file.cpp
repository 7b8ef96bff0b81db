// SPDX-License-Identifier: MIT
#include "store/local/history/mark_file.hpp"

#include "lease/stored_json.hpp"
#include "store/local/directory/lock_directory.hpp"
#include "util/clock.hpp"
#include "util/files/file_limit.hpp"
#include "util/text/number.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>

namespace klock {

Result<std::optional<MarkFile>> read_mark_file(const std::string& path, MarkDetail detail,
                                               bool trusts_anybody) {
  const Fd fd(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!fd && errno == ENOENT) return std::nullopt;
  std::array<char, k_largest_mark> text;
  struct stat info {};
  const bool is_open = fd && (trusts_anybody || fstat(fd.get(), &info) == 0);
  const ssize_t got = is_open ? read(fd.get(), text.data(), text.size()) : -1;
  if (got < 0) return path_failure("cannot read the mark", path, errno);
  const bool trusted = trusts_anybody || is_trusted(info);
  const std::string_view json(text.data(), static_cast<std::size_t>(got));
  const auto until_ms = leading_number<std::int64_t>(quick_member(json, "until_ms"));
  if (detail == MarkDetail::none && until_ms > wall_ms())
    return MarkFile{until_ms, true, trusted, brief_mark(json)};
  const StoredJson object(json);
  return MarkFile{object.number("until_ms"),
                  object.is_object(),
                  trusted,
                  brief_mark(json),
                  Mark{object.text("key"), object.person(), object.number("since_ms"), std::nullopt, 0,
                       object.flag("fixed"), object.note()},
                  object.text("lock")};
}

std::string mark_text(const std::string& lock_key, const Once& once, const ProcessInfo& who,
                      const MarkNote& note, std::int64_t since_ms) {
  JsonWriter json;
  json.add("lock", lock_key, 1200);
  json.add("key", once.key, 1200);
  json.add("since_ms", since_ms);
  json.add("until_ms", wall_ms() + std::chrono::ceil<Milliseconds>(once.keep).count());
  if (once.is_fixed) json.add_flag("fixed", true);
  json.add_note(note);
  json.add_person(who);
  json.add("message", who.message, 2000);
  return json.text() + "\n";
}

int fill_mark(const Fd& file, const std::string& text, const Access& access, Duration keep, bool is_item) {
  if (fchmod(file.get(), access.mode) != 0) return errno;
  access.hand_over(file.get());
  const NoFileLimitSignal quiet;
  const ssize_t put = write(file.get(), text.data(), text.size());
  if (put != static_cast<ssize_t>(text.size())) return put < 0 ? errno : ENOSPC;
  if (keep > Duration::zero()) date_file(file.get(), date_after(keep));
  if (!is_item) return fsync(file.get()) == 0 ? 0 : errno;
  // The flush of the directory waits for a write that has begun. A mark without its text counts too.
  sync_file_range(file.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
  return 0;
}

}  // namespace klock
