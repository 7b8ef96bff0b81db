// SPDX-License-Identifier: MIT
// Looks a user up in /etc/passwd. The name service (NSS) is not asked, because loading its modules takes
// longer than all the rest of klock's start.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

namespace klock {

struct Account {
  std::string name;
  std::string home;
};

// Both members are empty if the file has no such user. Only the first call reads the file. Thread-safe.
Account account_of(uid_t uid);
// The inverse; nullopt if the file has no such name.
std::optional<uid_t> uid_of(std::string_view name);

}  // namespace klock
