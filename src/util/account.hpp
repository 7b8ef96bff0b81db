// SPDX-License-Identifier: MIT
// Looks a user up in /etc/passwd. The name service is not asked, as its modules cost more than the rest of a
// start.
#pragma once

#include <sys/types.h>

#include <string>

namespace klock {

struct Account {
  std::string name;
  std::string home;
};

// Both members are empty if the file has no such user.
Account account_of(uid_t uid);

}  // namespace klock
