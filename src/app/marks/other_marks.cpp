// SPDX-License-Identifier: MIT
#include "app/marks/other_marks.hpp"

#include "app/marks/typed_spelling.hpp"
#include "app/users/user_contexts.hpp"
#include "holder/identity.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"
#include "util/text/shell_word.hpp"

#include <unistd.h>

namespace klock {

std::vector<OtherMarks> read_other_marks(const Context& context, const std::string& subject,
                                         const std::vector<MarkName>& names) {
  HostStore* const host = context.store->facets().host;
  if (host == nullptr || names.empty()) return {};
  const bool is_by_hand =
      geteuid() == 0 && (variable_if_set("SUDO_USER") != nullptr || isatty(STDERR_FILENO) != 0);
  std::vector<OtherMarks> marks = host->other_marks(names, is_by_hand);
  tell_of_missing(context, subject, false);
  return marks;
}

std::string run_as_user_hint(uid_t uid) {
  const std::string name = account_of(uid).name;
  return "run the line as that user (sudo -u " + shell_word(name.empty() ? '#' + std::to_string(uid) : name) +
         ')';
}

Error marked_elsewhere(const std::string& work, const OtherMarks& place) {
  const std::string rest = ", clear the mark there, or choose another name";
  if (place.uid != geteuid())
    return {ErrorKind::refused,
            work + " is marked as done by the user " + user_name(place.uid) + ", in " + place.directory,
            run_as_user_hint(place.uid) + rest};
  const std::string above = place.directory.substr(0, place.directory.rfind('/'));
  return {
      ErrorKind::refused, work + " is marked as done in your other state directory, " + place.directory,
      "run the line there" + (place.uid == 0 ? "" : " (XDG_STATE_HOME=" + shell_word(above) + ')') + rest};
}

Status check_earlier_number(const Context& context) {
  const HostStore* const host = context.store->facets().host;
  return host != nullptr ? host->check_earlier_number() : Status();
}

Status check_other_marks(const Context& context, const LockName& lock, const Once& once) {
  const auto marks = read_other_marks(context, lock.as_typed(), mark_names(lock, once));
  if (marks.empty()) return {};
  return Unexpected(marked_elsewhere(once.typed, marks.front()));
}

}  // namespace klock
