// SPDX-License-Identifier: MIT
#include "store/local/history/memos.hpp"

#include "store/local/history/marks.hpp"

namespace klock {
namespace {

constexpr char k_memo_key[] = "memo";

Marks memos_of(const StateDirectory& state) {
  return Marks(StateDirectory::of_one_user(state.path.empty() ? "" : state.path + "/memos"));
}

}  // namespace

std::optional<Memo> read_memo(const StateDirectory& state, const std::string& lock_key) {
  const auto mark = memos_of(state).find(lock_key, k_memo_key).value_or(std::nullopt);
  if (!mark || mark->note.file.empty()) return std::nullopt;
  return Memo{mark->note.job, mark->who.message, mark->note.file, mark->until_wall_ms};
}

// A memo must not take the place of a home that is not mounted. It is not worth a wait for the disk.
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo) {
  const Marks memos = memos_of(state);
  ProcessInfo who;
  who.message = memo.store;
  if (MarkDirectory(state).check_absence())
    static_cast<void>(memos.put(lock_key, {k_memo_key, Milliseconds(memo.until_wall_ms - wall_ms())}, who,
                                {.file = memo.witness, .job = memo.key}, true));
}

void erase_memo(const StateDirectory& state, const std::string& lock_key) {
  static_cast<void>(memos_of(state).clear(lock_key, k_memo_key));
}

}  // namespace klock
