// SPDX-License-Identifier: MIT
#include "store/local/history/memos.hpp"

#include "store/local/history/marks.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"

namespace klock {
namespace {

constexpr char k_memo_key[] = "memo";

Marks memos_of(const StateDirectory& state) {
  return Marks(StateDirectory::of_one_user(state.path.empty() ? "" : state.path + "/memos"));
}

std::string key_of_memo(const std::string& job) {
  return job.empty() ? k_memo_key : k_memo_key + ('.' + fnv_pair_hex(job));
}

Memo memo_in(const Mark& mark, const std::string& job) {
  return {.job = job,
          .key = mark.note.job,
          .store = mark.who.message,
          .witness = mark.note.file,
          .until_wall_ms = to_number<std::int64_t>(mark.note.mtime).value_or(mark.until_wall_ms),
          .kept_until_wall_ms = mark.until_wall_ms};
}

}  // namespace

std::optional<Memo> read_memo(const StateDirectory& state, const std::string& lock_key,
                              const std::string& job) {
  const auto mark = memos_of(state).find(lock_key, key_of_memo(job)).value_or(std::nullopt);
  if (!mark || mark->note.file.empty()) return std::nullopt;
  return memo_in(*mark, job);
}

// A memo must not take the place of a home that is not mounted. It is not worth a wait for the disk.
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo) {
  if (!MarkDirectory(state).check_absence()) return;
  const Milliseconds life_of_marks(memo.until_wall_ms - wall_ms());
  MarkNote note{.file = memo.witness, .job = memo.key};
  if (life_of_marks > k_longest_unused_memo) note.mtime = std::to_string(memo.until_wall_ms);
  ProcessInfo who;
  who.message = memo.store;
  const Once place{key_of_memo(memo.job), std::min(life_of_marks, k_longest_unused_memo)};
  static_cast<void>(memos_of(state).put(lock_key, place, who, note, true));
}

// Only a scan finds the memos of all jobs of a lock.
void erase_memos(const StateDirectory& state, const std::set<std::string>& lock_keys,
                 const MemoFilter& is_wanted) {
  const Marks memos = memos_of(state);
  const auto erase = [&](const std::vector<MarkOfLock>& found) -> Status {
    for (const MarkOfLock& one : found)
      if (is_wanted(memo_in(one.mark, {}))) static_cast<void>(memos.clear(one.lock_key, one.mark.key));
    return {};
  };
  static_cast<void>(
      memos.scan({.start = {},
                  .is_wanted = [&](auto& lock_key, auto&) { return lock_keys.contains(lock_key); },
                  .on_marks = erase,
                  .on_cut_name = [](auto&) {},
                  .timeout = {}}));
}

}  // namespace klock
