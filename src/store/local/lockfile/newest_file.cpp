// SPDX-License-Identifier: MIT
#include "store/local/lockfile/newest_file.hpp"

#include "lease/facets.hpp"
#include "store/local/directory/incremental_gc.hpp"
#include "store/local/lockfile/lock_file.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace klock {
namespace {

// The file has several cells, and its text is the greatest of them. A writer locks one cell while it compares
// and writes. If it is frozen meanwhile, the others use another cell. The kernel locks lie beyond the
// content.
constexpr off_t k_cells = 64;
constexpr off_t k_cell_size = 512;
constexpr std::string_view k_cell_start = "klock ";
constexpr std::string_view k_newest_suffix = ".last";
// Each file takes a page of the small /run/lock. Once nobody holds or waits, it matters only to a run that
// has started and not yet queued.
constexpr Duration k_life_when_unused = std::chrono::hours(1);
static_assert(k_cell_start.size() + NewestStore::k_longest_text < k_cell_size);

// Reading takes no lock, so it is repeated until no write has come in between.
std::string read_cell(const LockFile& file, off_t cell) {
  for (std::string last;;) {
    std::string content = file.read(cell * k_cell_size, k_cell_size);
    if (content == last) return content;
    last = std::move(content);
  }
}

Result<std::string> greatest_text(const LockFile& file, const std::string& path) {
  std::string greatest;
  const off_t cells = std::min(k_cells, (file.size() + k_cell_size - 1) / k_cell_size);
  for (off_t cell = 0; cell < cells; ++cell) {
    const std::string content = read_cell(file, cell);
    if (content.empty()) continue;
    if (!content.starts_with(k_cell_start))
      return failure(ErrorKind::refused, path + " is not klock's", "choose another name or directory");
    greatest = std::max(greatest, content.substr(k_cell_start.size()));
  }
  return greatest;
}

Status raise_cell(LockFile& file, const std::string& path, const std::string& text) {
  const std::string content = std::string(k_cell_start) + text;
  for (off_t cell = 0; cell < k_cells; ++cell) {
    const ByteRange byte{k_cells * k_cell_size + cell, 1};
    const int code = try_lock_bytes(file.fd(), byte, ByteLock::exclusive);
    if (code == EAGAIN) continue;
    if (code != 0) return path_failure("cannot lock", path, code);
    Status written = read_cell(file, cell) < content ? file.write(cell * k_cell_size, content) : Status();
    unlock_bytes(file.fd(), byte);
    return written;
  }
  return failure(ErrorKind::not_ready, "other processes keep " + path + " locked");
}

void remove_some_expired(const LockDirectory& directory) {
  const auto is_ours = [](std::string_view name) { return name.ends_with(k_newest_suffix); };
  collect_some_garbage(directory.path(), is_ours, [&](const std::string& name) {
    const std::string path = directory.path() + "/" + name;
    struct stat info {};
    const bool is_in_use = lstat((path.substr(0, path.rfind('.')) + ".lock").c_str(), &info) == 0;
    const Duration life = is_in_use ? NewestStore::k_keep : k_life_when_unused;
    if (lstat(path.c_str(), &info) != 0 || info.st_mtime > date_after(-life)) return false;
    const auto file = LockFile::open(path, LockFile::Open::look).value_or(nullptr);
    return file && read_cell(*file, 0).starts_with(k_cell_start) && unlink(path.c_str()) == 0;
  });
}

}  // namespace

Result<std::string> raise_newest_in(const LockDirectory& directory, const std::string& key,
                                    const std::string& text) {
  KLOCK_CHECK(directory.prepare());
  std::string path = directory.file_path(key);
  path.replace(path.rfind('.'), std::string::npos, k_newest_suffix);
  KLOCK_TRY(file, LockFile::open(path, text.empty() ? LockFile::Open::look : LockFile::Open::create,
                                 directory.access()));
  if (!file && text.empty()) return "";
  if (!file) return path_failure("cannot create", path, ENOENT);
  KLOCK_CHECK(file->condition());
  KLOCK_TRY(before, greatest_text(*file, path));
  if (text <= before) return before;
  KLOCK_CHECK(raise_cell(*file, path, text));
  if (before.empty()) remove_some_expired(directory);
  return greatest_text(*file, path);
}

}  // namespace klock
