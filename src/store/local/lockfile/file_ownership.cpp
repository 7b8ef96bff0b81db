// SPDX-License-Identifier: MIT
#include "store/local/lockfile/file_ownership.hpp"

#include "store/local/directory/lock_directory.hpp"
#include "store/local/lockfile/holder_table.hpp"
#include "util/files/base_name.hpp"

#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace klock {
namespace {

// Guesses whether the file contains nothing but klock's records, from its last byte and the places of its
// first records. Each record ends with a NUL, so text that another program has appended is noticed too.
bool has_records_alone(const LockFile& file, off_t size, bool made_by_klock) {
  if (!file.read(size - 1, 1).empty()) return false;
  if (was_hold_written(file, k_exclusive_index)) return true;
  if (file.read_bytes(0, 4096).find_first_not_of('\0') != std::string::npos) return false;
  // Check the byte locks before the records: a process that has unlocked has written its record by then.
  return made_by_klock || file.is_borrowed() || file.is_in_use().value_or(false) ||
         was_hold_written(file, k_exclusive_index) || was_hold_written(file, 0) || was_hold_written(file, 1);
}

bool has_klocks_name(const LockFile& file) {
  return base_name(file.path()).starts_with("klock:");
}

}  // namespace

FileOwnership ownership_of(const LockFile& file) {
  struct stat info {};
  if (fstat(file.fd(), &info) != 0) return FileOwnership::foreign;
  const bool made = (info.st_mode & S_ISVTX) != 0;
  // In the next two cases no other program writes to the file, so even a file with unreadable content is
  // ours.
  if (made && has_klocks_name(file)) return FileOwnership::klock;
  if (is_default_directory(file.path().substr(0, file.path().rfind('/') + 1))) return FileOwnership::klock;
  if (info.st_size == 0) return made ? FileOwnership::klock : FileOwnership::borrowed;
  if (!has_records_alone(file, info.st_size, made)) return FileOwnership::foreign;
  return file.is_borrowed() ? FileOwnership::borrowed : FileOwnership::klock;
}

Status refuse_foreign(const LockFile& file) {
  // Another klock may empty a borrowed file, or write its first record, while we read it.
  constexpr int k_checks = 3;
  for (int check = 0; check < k_checks; ++check)
    if (ownership_of(file) != FileOwnership::foreign) return {};
  return failure(ErrorKind::refused, file.path() + " is another program's file, and klock leaves it alone",
                 "choose another name or directory");
}

void dispose_of(LockFile& file) {
  const FileOwnership ownership = ownership_of(file);
  // If another program has taken flock(2) on our file, removing the file would break that program's lock.
  if (ownership == FileOwnership::klock &&
      (has_klocks_name(file) || flock(file.fd(), LOCK_EX | LOCK_NB) == 0)) {
    (void)file.unlink_now();
    return;
  }
  struct stat info {};
  if (fstat(file.fd(), &info) == 0 && (info.st_mode & S_ISVTX) != 0) fchmod(file.fd(), info.st_mode & 0777);
  if (ownership == FileOwnership::foreign) return;
  [[maybe_unused]] const int emptied = ftruncate(file.fd(), 0);
  futimens(file.fd(), nullptr);  // keep_fresh() may have set the file's date into the future
}

void tidy_up(const std::string& path) {
  const auto opened = LockFile::open(path, LockFile::Open::existing);
  if (!opened || !*opened) return;
  LockFile& file = **opened;
  if (file.is_held_or_contested().value_or(true) || !refuse_foreign(file)) return;
  // Call try_lock_for_unlink() before try_hold(): a newcomer that finds `hold` locked by us then sees that
  // the file is being removed, and does not report the lock as busy.
  if (!file.try_lock_for_unlink().value_or(false) || !file.try_hold().value_or(false)) return;
  if (!file.condition() || !file.is_current().value_or(false)) return;
  if (file.is_joined().value_or(true) || is_reserved_against(file, Mode::exclusive)) return;
  dispose_of(file);
}

}  // namespace klock
