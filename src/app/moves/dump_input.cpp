// SPDX-License-Identifier: MIT
#include "app/moves/dump_input.hpp"

#include "jobs/dump_format.hpp"
#include "util/environment.hpp"
#include "util/files/file_limit.hpp"
#include "util/interrupt.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

namespace klock {
namespace {

Unexpected<Error> unreadable_dump() {
  return failure(ErrorKind::bad_input, std::string("cannot read the dump: ") + std::strerror(errno));
}

Status read_to_end(const Fd& input, const DumpInput::OnText& on_block) {
  for (std::array<char, 65'536> buffer;;) {
    const ssize_t got = read(input.get(), buffer.data(), buffer.size());
    if (got == 0) return {};
    if (got > 0)
      KLOCK_CHECK(on_block({buffer.data(), static_cast<std::size_t>(got)}));
    else if (errno == EINTR || errno == EAGAIN)
      wait_ready(input.get(), POLLIN, k_never, {});
    else
      return unreadable_dump();
  }
}

Fd make_unnamed_file() {
  const char* const directory = variable_if_set("TMPDIR");
  return Fd(open(directory != nullptr ? directory : "/tmp", O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600));
}

}  // namespace

Result<DumpInput> DumpInput::open(const std::optional<std::string>& path) {
  Fd input(path ? ::open(path->c_str(), O_RDONLY | O_NOCTTY | O_CLOEXEC)
                : fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0));
  if (!input && path)
    return failure(ErrorKind::no_file, "cannot open " + *path + ": " + std::strerror(errno));
  if (!input) return unreadable_dump();
  if (isatty(input.get()) == 1)
    return failure(ErrorKind::usage, "the dump would come from a terminal", "name its file, or use a pipe");
  return DumpInput(std::move(input));
}

DumpInput::DumpInput(Fd input) {
  if (struct stat status{}; fstat(input.get(), &status) == 0 && S_ISREG(status.st_mode)) {
    start_ = lseek(input.get(), 0, SEEK_CUR);
    file_ = std::move(input);
  } else {
    stream_ = std::move(input);
    file_ = make_unnamed_file();
  }
}

void DumpInput::keep(std::string_view block) {
  if (file_ && in_memory_.empty()) {
    const NoFileLimitSignal quiet;
    const ssize_t written = write(file_.get(), block.data(), block.size());
    if (written > 0) block.remove_prefix(static_cast<std::size_t>(written));
  }
  in_memory_ += block;
}

Status DumpInput::read_blocks(const OnText& on_block) {
  if (const Fd stream = std::move(stream_))
    return read_to_end(stream, [&](std::string_view block) {
      keep(block);
      return on_block(block);
    });
  if (file_) {
    if (lseek(file_.get(), start_, SEEK_SET) < 0) return unreadable_dump();
    KLOCK_CHECK(read_to_end(file_, on_block));
  }
  return on_block(in_memory_);
}

Status DumpInput::read_lines(const OnText& on_line) {
  std::string line;
  const auto split = [&](std::string_view text) -> Status {
    for (std::size_t end = text.find('\n'); end != text.npos; end = text.find('\n')) {
      KLOCK_CHECK(on_line(line.append(text.substr(0, end))));
      line.clear();
      text.remove_prefix(end + 1);
    }
    return line.append(text).size() > k_longest_dump_line ? on_line(std::exchange(line, {})) : Status();
  };
  KLOCK_CHECK(read_blocks(split));
  return line.empty() ? Status() : on_line(line);
}

}  // namespace klock
