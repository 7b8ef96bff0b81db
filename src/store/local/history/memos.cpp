// SPDX-License-Identifier: MIT
#include "store/local/history/memos.hpp"

#include "store/local/history/marks.hpp"
#include "util/text/digest.hpp"
#include "util/text/number.hpp"

namespace klock {
namespace {

constexpr char k_last_memo[] = "memo";
constexpr char k_memo_of_own_job[] = "memo.own";

Marks memos_of(const StateDirectory& state) {
  return Marks(StateDirectory::of_one_user(state.path.empty() ? "" : state.path + "/memos"));
}

std::string digest_of_job(const std::string& job) {
  return job.empty() ? "" : fnv_pair_hex(job);
}

std::string key_of_memo(const std::string& job) {
  return job.empty() ? k_memo_of_own_job : "memo." + digest_of_job(job);
}

std::optional<Mark> find_memo_mark(const Marks& memos, const std::string& lock_key, const std::string& key) {
  auto mark = memos.find(lock_key, key).value_or(std::nullopt);
  return mark && !mark->note.file.empty() ? mark : std::nullopt;
}

Memo memo_in(const Mark& mark, const std::string& job) {
  return {.job = job,
          .key = mark.note.job,
          .store = mark.who.message,
          .witness = mark.note.file,
          .until_wall_ms = to_number<std::int64_t>(mark.note.mtime).value_or(mark.until_wall_ms),
          .kept_until_wall_ms = mark.until_wall_ms,
          .is_of_other_job = mark.note.work != digest_of_job(job)};
}

}  // namespace

std::optional<Memo> read_memo(const StateDirectory& state, const MarkName& work, const std::string& job) {
  const Marks memos = memos_of(state);
  const auto is_for_work = [&](const std::optional<Mark>& mark) {
    return mark && mark->note.job == work.key;
  };
  const auto last = find_memo_mark(memos, work.lock.key, k_last_memo);
  const bool is_last_ours = last && last->note.work == digest_of_job(job);
  const auto ours = is_last_ours ? last : find_memo_mark(memos, work.lock.key, key_of_memo(job));
  if (is_for_work(ours)) return memo_in(*ours, job);
  if (is_for_work(last)) return memo_in(*last, job);
  // 0.8.0 did not note the job.
  const auto of_lock = job.empty() ? std::nullopt : find_memo_mark(memos, work.lock.key, k_memo_of_own_job);
  return is_for_work(of_lock) ? std::optional(memo_in(*of_lock, job)) : std::nullopt;
}

// A memo must not take the place of a home that is not mounted. It is not worth a wait for the disk.
void write_memo(const StateDirectory& state, const std::string& lock_key, const Memo& memo) {
  if (!MarkDirectory(state).check_absence()) return;
  const Milliseconds life_of_marks(memo.until_wall_ms - wall_ms());
  MarkNote note{.file = memo.witness, .job = memo.key, .work = digest_of_job(memo.job)};
  if (life_of_marks > k_longest_unused_memo) note.mtime = std::to_string(memo.until_wall_ms);
  ProcessInfo who;
  who.message = memo.store;
  const Marks memos = memos_of(state);
  const Milliseconds life = std::min(life_of_marks, k_longest_unused_memo);
  if (!memo.job.empty()) {
    static_cast<void>(memos.put(lock_key, {key_of_memo(memo.job), life}, who, note, true));
    const auto last = find_memo_mark(memos, lock_key, k_last_memo);
    if (last && last->note.work.empty() && last->expires_in)
      static_cast<void>(
          memos.put(lock_key, {k_memo_of_own_job, *last->expires_in}, last->who, last->note, true));
  }
  static_cast<void>(memos.put(lock_key, {k_last_memo, life}, who, note, true));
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
