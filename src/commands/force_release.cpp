// SPDX-License-Identifier: MIT
// `klock force-release`: asks the holders of locks to stop and waits for them, or removes their holds.
#include "app/force/forced_lock.hpp"
#include "app/jobs/lock_pattern.hpp"
#include "app/stop/stop_wait.hpp"
#include "commands/commands.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <set>

namespace klock {
namespace {

bool is_confirmed(std::string question) {
  question += " [y/N] ";
  if (write(STDERR_FILENO, question.data(), question.size()) < 0) return false;
  // Read a terminal's longest line in full, because the shell would run whatever we leave unread.
  std::array<char, 4096> line{};
  if (read(STDIN_FILENO, line.data(), line.size()) <= 0) return false;
  std::string answer;
  for (const char letter : line)
    if (const auto byte = static_cast<unsigned char>(letter); byte > ' ')
      answer += static_cast<char>(std::tolower(byte));
  return answer == "y" || answer == "yes";
}

std::string question_about(const std::vector<Holder>& holders, const ForceReleaseRequest& request) {
  const std::string count = std::to_string(holders.size());
  const bool one = holders.size() == 1;
  const std::string holds = one ? "this hold" : "these " + count + " holds";
  if (request.stale) return "remove " + holds + "?";
  const bool idle = std::ranges::none_of(holders, [](const Holder& holder) {
    return holder.foreign || (has_process(holder) && !holder.cooldown);
  });
  if (request.now)
    return "remove " + holds + " at once?" +
           (idle  ? ""
            : one ? " its command may overlap with the next one"
                  : " their commands may overlap with the next ones");
  if (idle) return "release " + holds + "?";
  return one ? "ask the holder to stop its command?"
             : "ask these " + count + " holders to stop their commands?";
}

class ForcedRelease {
 public:
  ForcedRelease(const ForceReleaseRequest& request, const Context& context, std::string subject)
      : request_(request), context_(context), subject_(std::move(subject)) {}

  // Shows all holds, asks all holders and only then waits, so that -w limits the total time.
  int run() {
    std::optional<KeptConnection> connection(*context_.store);
    if (!find_holds()) return worst_;
    std::vector<Holder> holders;
    for (const ForcedLock& lock : locks_)
      holders.insert(holders.end(), lock.state().holders.begin(), lock.state().holders.end());
    if (holders.empty()) return std::max<int>(worst_, k_exit_no);
    if (!request_.yes) {
      connection.reset();
      if (!is_confirmed(question_about(holders, request_))) {
        context_.tell(subject_, "nothing was done");
        return std::max<int>(worst_, k_exit_no);
      }
      connection.emplace(*context_.store);
    }
    end_holds();
    // Among several locks, it is no failure that one of them had nothing to end.
    const bool is_single_name = request_.names.size() == 1 && patterns_.empty();
    for (const ForcedLock& lock : locks_)
      if (is_single_name || lock.status() != k_exit_no) worst_ = std::max(worst_, lock.status());
    return worst_;
  }

 private:
  // Reports an error about `name`. Returns whether the other arguments may still work.
  bool goes_on_after(const std::string& name, const Error& error) {
    worst_ = std::max(worst_, context_.fail(name, error));
    return error.kind != ErrorKind::usage && !is_transient(error.kind);
  }

  // Names come first, since a name also ends the holds that a pattern leaves out.
  bool find_holds() {
    for (const std::string& argument : request_.names)
      if (const Status added = add_argument(argument); !added && !goes_on_after(argument, added.error()))
        return false;
    for (ForcedLock& lock : locks_) lock.show_holds();
    return std::ranges::all_of(patterns_, [this](const std::string& pattern) {
      const Status added = add_matches(pattern);
      return added || goes_on_after(pattern, added.error());
    });
  }

  Status add_argument(const std::string& argument) {
    KLOCK_TRY(has_pattern, is_forced_pattern(context_, argument, request_.key));
    if (has_pattern) {
      if (const char* const option = request_.option_for_single_name())
        return failure(ErrorKind::usage, std::string(option) + " needs a single name, and this is a pattern",
                       "name each lock on a line of its own");
      patterns_.push_back(argument);
      return {};
    }
    KLOCK_TRY(lock, ForcedLock::named(request_, context_, argument));
    if (keys_.insert(lock.state().lock.key).second) locks_.push_back(std::move(lock));
    return {};
  }

  Status add_matches(const std::string& pattern) {
    KLOCK_TRY(states, list_matching(context_, pattern));
    std::erase_if(states, [](const LockState& state) { return state.holders.empty(); });
    if (states.empty()) context_.tell(pattern, "no held lock matches");
    const SparedHolds spared;
    for (LockState& state : states) {
      if (!keys_.insert(state.lock.key).second) continue;
      // A list may lack the pause, which keeps the waiters from starting.
      if (!state.waiters.empty() && !state.pause)
        state.pause =
            context_.store->inspect(state.lock, context_.deadline(), {}).value_or(LockState{}).pause;
      locks_.emplace_back(request_, context_, std::move(state)).show_holds(&spared);
    }
    return {};
  }

  void end_holds() {
    const StopRequest stop{who_am_i(), request_.reason};
    std::vector<LockState> asked;
    std::vector<const ForcedLock*> evicted;
    for (ForcedLock& lock : locks_) {
      if (lock.state().holders.empty()) continue;
      const Status done = lock.evict(stop);
      if (!done && !goes_on_after(lock.name(), done.error())) return;
      if (!done && lock.state().holders.empty()) continue;
      asked.push_back(lock.state());
      evicted.push_back(&lock);
    }
    const auto tell = [&](const WatchedHold& hold, const std::string& what, const std::string& hint) {
      evicted[hold.place]->tell_of(hold.holder, what, hint);
    };
    const Result<bool> in_time = await_stop({context_, stop, tell}, std::move(asked), seen_at_);
    if (!in_time) {
      goes_on_after(subject_, in_time.error());
      return;
    }
    for (const ForcedLock* lock : evicted) lock->tell_if_item();
    if (!*in_time) worst_ = std::max<int>(worst_, k_exit_busy);
  }

  const ForceReleaseRequest& request_;
  const Context& context_;
  const std::string subject_;                 // of a message about all arguments
  const Instant seen_at_ = BootClock::now();  // before any hold was read from the store
  std::vector<std::string> patterns_;
  std::vector<ForcedLock> locks_;
  std::set<std::string> keys_;  // of `locks_`
  int worst_ = k_exit_ok;
};

}  // namespace

int force_release(const ForceReleaseRequest& request) {
  const std::string subject = request.names.size() == 1 ? request.names.front() : "force-release";
  const auto context = open_context(request.flags, "force-release");
  if (!context) return report_failure(request.flags, subject, context.error());
  const auto fail = [&](const Error& error) { return context->fail(subject, error); };
  if (request.now && request.stale)
    return fail({ErrorKind::usage, "--now and --stale cannot be used together",
                 "--stale removes only what is proven dead"});
  if (!request.yes && (isatty(STDIN_FILENO) == 0 || isatty(STDERR_FILENO) == 0))
    return fail({ErrorKind::usage, "there is no terminal to ask for confirmation",
                 request.names.size() == 1 ? "add --yes, and --id to name the hold you mean" : "add --yes"});
  return ForcedRelease(request, *context, subject).run();
}

}  // namespace klock
