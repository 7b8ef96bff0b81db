// SPDX-License-Identifier: MIT
// Tags a process, so that its later descendants can be recognised after they have lost their parent, left the
// session and cleared their environment.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <vector>

namespace klock {

// The tag is a random number within the soft RLIMIT_LOCKS. Children inherit that limit, everybody may read
// it, and Linux has not enforced it since 2.4.25. One in some 300,000 other tagged processes matches by
// chance, so a signal also needs the right session and start time. Nothing here blocks or fails.
class ProcessTag {
 public:
  // Does nothing for the pid 0, a process of another user, or one that has a real limit or three tags
  // already.
  explicit ProcessTag(pid_t pid);

  // Gives the same tag to a descendant that the process has started earlier.
  void share_with(pid_t pid);
  // Takes the tag off those processes. The descendants that they have by now keep the tag.
  void remove() const;
  bool is_on(pid_t pid) const;
  // Whether the process has tags, but not this one. False if our own process could not be tagged.
  bool has_other_tag(pid_t pid) const;

 private:
  std::vector<pid_t> pids_;
  std::uint64_t number_;  // 0: the process could not be tagged
};

// The numbers of the tags that a process has.
std::vector<std::uint64_t> tags_of(pid_t pid);

}  // namespace klock
