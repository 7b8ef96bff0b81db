// SPDX-License-Identifier: MIT
#include "app/each/whole_list/preview.hpp"

#include "app/each/argument_room.hpp"
#include "app/each/item_failure.hpp"
#include "app/each/left_items.hpp"
#include "util/exit_status.hpp"
#include "util/interrupt.hpp"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

namespace klock {
namespace {

// Returns the wait status. `output` gets both streams, unless it is -1.
Result<int> run_to_end(std::vector<std::string> words, int output) {
  std::vector<char*> argv(words.size() + 1);
  std::ranges::transform(words, argv.begin(), [](std::string& word) { return word.data(); });
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  if (output >= 0)
    for (const int stream : {STDOUT_FILENO, STDERR_FILENO})
      posix_spawn_file_actions_adddup2(&actions, output, stream);
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, argv.front(), &actions, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return system_failure("cannot run " + words.front(), error);
  int status = 0;
  if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid)
    return system_failure("cannot wait for " + words.front(), errno);
  return status;
}

class Preview {
 public:
  Preview(const Batch& batch, const Context& context, OutputFile output)
      : batch_(batch), context_(context), output_(std::move(output)) {}

  Result<int> run(const StoredList& list) {
    for (ItemIndex item = 0; item < list.items.size() && !has_ended_; ++item) {
      if (!would_start(item, list.items[item])) continue;
      if (!room_(item) && !next_.empty()) {
        KLOCK_CHECK(run_next());
        room_(item);
      }
      next_.push_back(item);
      if (next_.size() == batch_.request.max_args) KLOCK_CHECK(run_next());
    }
    KLOCK_CHECK(run_next());
    if (const auto& refusal = list.findings.marked_elsewhere) left_.add_refused(*refusal, refused_);
    if (missing_ + refused_ > 0) left_.tell(batch_, context_, missing_ + refused_, false);
    if (refused_ > 0) return k_exit_refused;
    if (failed_ > 0) return k_exit_item_failed;
    return missing_ > 0 ? context_.settings.conflict_exit_code.value : k_exit_ok;
  }

 private:
  bool would_start(ItemIndex item, const StoredItem& stored) {
    if (stored.state == StoredState::done) return false;
    const FileState* const file = batch_.file_of(item);
    if (stored.is_refused) {
      ++refused_;
    } else if (file != nullptr && file->is_missing()) {
      ++missing_;
      left_.note_end(item, ItemEnd::missing);
    } else if (file != nullptr && !file->is_regular) {
      fail(item, describe_unfit_file(*file));
    } else if (file == nullptr && stored.match != MarkMatch::done) {
      fail(item, describe_mismatch(stored.match));
    } else if (const Status fits = batch_.check(item); !fits) {
      fail(item, {fits.error().what, fits.error().hint.text});
    } else {
      return true;
    }
    return false;
  }

  void fail(ItemIndex item, const FailureText& text) {
    context_.tell(batch_.request.name, batch_.quoted(item) + " has failed: " + text.why, text.hint);
    has_ended_ |= ++failed_ == batch_.request.max_failures;
  }

  Status run_next() {
    const Items items = std::exchange(next_, {});
    room_ = whole_room_;
    if (items.empty()) return {};
    KLOCK_TRY(words, batch_.command_of(items));
    if (const auto path = batch_.output_path_of(items.front())) {
      KLOCK_TRY(output, OutputFile::open(*path));
      output_ = std::move(output);
    }
    sleep_until(next_start_, {});
    next_start_ = BootClock::now() + batch_.request.delay;
    KLOCK_TRY(status, run_to_end(std::move(words), output_.fd()));
    if (status == 0) return {};
    // echo fails only if it cannot write, as after `| head`, and so would each further one.
    CommandOutcome end;
    end.wait_status = status;
    fail(items.front(), {describe_end(end), "no further item was started"});
    has_ended_ = true;
    return {};
  }

  const Batch& batch_;
  const Context& context_;
  OutputFile output_;
  Items next_;  // for the next command
  const ArgumentRoom whole_room_{batch_};
  ArgumentRoom room_ = whole_room_;  // beside `next_`
  Instant next_start_;
  LeftItems left_;
  std::size_t failed_ = 0, missing_ = 0, refused_ = 0;
  bool has_ended_ = false;
};

}  // namespace

bool is_preview(const EachRequest& request) {
  return !request.command.empty() && request.command.front() == "echo";
}

Result<int> preview_items(const Batch& batch, const Context& context, const StoredList& list,
                          OutputFile output) {
  std::signal(SIGCHLD, SIG_DFL);  // if our caller has ignored it, we would get no status
  return Preview(batch, context, std::move(output)).run(list);
}

}  // namespace klock
