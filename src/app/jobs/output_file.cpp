// SPDX-License-Identifier: MIT
#include "app/jobs/output_file.hpp"

#include "util/files/descriptors.hpp"
#include "util/files/same_inode.hpp"
#include "util/files/umask.hpp"
#include "util/text/join.hpp"
#include "util/text/unicode.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace klock {
namespace {

// Far more than is stored, as one line of a progress bar can be very long.
constexpr off_t k_output_tail = off_t{1} << 20;

Unexpected<Error> directory_failure(const std::string& path, int error) {
  return failure(ErrorKind::no_room, "cannot create " + path + ": " + std::strerror(error),
                 "no item starts without the directory of --output-dir");
}

Unexpected<Error> output_failure(const std::string& path, int error) {
  return failure(ErrorKind::no_room, "cannot open " + path + ": " + std::strerror(error),
                 "the command does not start without the file of --output");
}

struct stat status_of_output(const Fd& file) {
  struct stat info {};
  if (file) fstat(file.get(), &info);
  return info;
}

std::string without_overwritten_parts(std::string_view text) {
  std::string lines;
  while (!text.empty()) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    line = line.substr(0, line.find_last_not_of('\r') + 1);
    lines.append(line.substr(line.rfind('\r') + 1)) += '\n';
  }
  return lines;
}

}  // namespace

Result<OutputFile> OutputFile::open(const std::string& path) {
  constexpr int k_flags = O_CLOEXEC | O_NOCTTY | O_NONBLOCK;
  const auto standard = standard_descriptor(path);
  Fd opened(standard ? fcntl(*standard, F_DUPFD_CLOEXEC, 0) : with_umask([&] {
    return ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | k_flags, 0666);
  }));
  OutputFile file;
  if (opened) file.writer_ = above_stdio(std::move(opened));
  if (!file.writer_ || (!standard && fcntl(file.fd(), F_SETFL, O_APPEND) != 0))
    return output_failure(path, errno);
  const struct stat written = status_of_output(file.writer_);
  if (!S_ISREG(written.st_mode)) return file;
  // The file may be renamed before the command ends, and no other file's text may get into the store.
  Fd reader(::open(path.c_str(), O_RDONLY | k_flags));
  if (is_same_inode(status_of_output(reader), written)) file.reader_ = above_stdio(std::move(reader));
  return file;
}

Status OutputFile::check(const std::string& path) {
  if (struct stat info{}; stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode))
    return output_failure(path, EISDIR);
  const std::string directory = path.substr(0, path.rfind('/') + 1) + '.';
  if (standard_descriptor(path) || access(path.c_str(), W_OK) == 0 ||
      (errno == ENOENT && access(directory.c_str(), W_OK) == 0))
    return {};
  return output_failure(path, errno);
}

Status OutputFile::make_directory(const std::string& path) {
  const std::string whole = path + '/';
  int error = 0;
  for (std::size_t slash = whole.find('/', 1); slash != whole.npos; slash = whole.find('/', slash + 1))
    if (mkdir(whole.substr(0, slash).c_str(), 0777) != 0 && errno != EEXIST && error == 0) error = errno;
  if (access(whole.c_str(), F_OK) == 0) return {};
  return directory_failure(path, error != 0 ? error : errno);
}

Status OutputFile::check_directory(const std::string& path) {
  if (access(path.c_str(), F_OK) == 0) return {};
  std::string above = path;
  while (errno == ENOENT && !above.empty()) {
    const std::size_t end_of_name = above.find_last_not_of('/');
    above.resize(above.rfind('/', end_of_name) + 1);
    if (access((above + '.').c_str(), W_OK | X_OK) == 0) return {};
  }
  return directory_failure(path, errno);
}

void OutputFile::begin() {
  begin_ = end_ = status_of_output(reader_).st_size;
}

void OutputFile::end() {
  end_ = status_of_output(reader_).st_size;
  if (end_ < begin_) begin_ = 0;  // the file was truncated, as by logrotate
  writer_.reset();
}

std::string OutputFile::tail() const {
  const off_t size = std::min(end_ - begin_, k_output_tail);
  if (size == 0) return {};
  std::string text(static_cast<std::size_t>(size), '\0');
  const ssize_t got = pread(reader_.get(), text.data(), text.size(), end_ - size);
  return without_overwritten_parts({text.data(), got > 0 ? static_cast<std::size_t>(got) : 0});
}

std::string OutputFile::last_lines(std::size_t count, std::size_t longest) const {
  std::string text = tail();
  std::erase(text, '\0');
  std::vector<std::string> lines;
  while (lines.size() < count && !text.erase(text.find_last_not_of(" \t\n") + 1).empty()) {
    const std::size_t start = text.rfind('\n') + 1;
    lines.insert(lines.begin(), shortened(text.substr(start), longest));
    text.erase(start);
  }
  return join(lines, "\n");
}

// XFS and ext4 refuse writes while they still count a few blocks as available.
bool OutputFile::is_disk_full() const {
  constexpr unsigned long k_most_unusable = 1UL << 20;
  struct statvfs facts {};
  return reader_ && fstatvfs(reader_.get(), &facts) == 0 && facts.f_blocks > 0 &&
         facts.f_bavail <= facts.f_blocks / 1000 && facts.f_bavail * facts.f_frsize < k_most_unusable;
}

}  // namespace klock
