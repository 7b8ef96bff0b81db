// SPDX-License-Identifier: MIT
#include "app/marks/typed_spelling.hpp"

namespace klock {
namespace {

// nullopt: the typed spelling is the normal one.
std::optional<MarkName> typed_mark_name(const LockName& lock, const Once& once) {
  if (lock.typed_key.empty() && once.typed == once.key) return std::nullopt;
  return MarkName{lock.typed_key.empty() ? lock : LockName{lock.typed, lock.typed_key}, once.typed};
}

Result<std::optional<Mark>> read_typed_mark(LockStore& store, const std::optional<MarkName>& name,
                                            Instant deadline) {
  if (!name) return std::nullopt;
  KLOCK_TRY(marks, store.marks());
  auto mark = marks->mark(name->lock, name->key, deadline);
  if (!mark && mark.error().kind == ErrorKind::refused) return std::nullopt;
  return mark;
}

class TypedMarkCheck final : public Acquisition {
 public:
  TypedMarkCheck(LockStore& store, MarkName name, std::unique_ptr<Acquisition> inner)
      : store_(store), name_(std::move(name)), inner_(std::move(inner)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    KLOCK_TRY(mark, read_typed_mark(store_, name_, deadline));
    if (mark) return Completed{*std::move(mark)};
    return inner_->attempt(enqueue, deadline, interrupt);
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override { inner_->cancel(end, deadline); }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  LockStore& store_;
  const MarkName name_;
  const std::unique_ptr<Acquisition> inner_;
};

}  // namespace

std::vector<MarkName> mark_names(const LockName& lock, const Once& once) {
  std::vector<MarkName> names{{lock, once.key}};
  if (auto typed = typed_mark_name(lock, once)) names.push_back(*std::move(typed));
  return names;
}

Result<std::optional<Mark>> find_mark(LockStore& store, const LockName& lock, const Once& once,
                                      Instant deadline) {
  KLOCK_TRY(marks, store.marks());
  KLOCK_TRY(mark, marks->mark(lock, once.key, deadline));
  if (mark) return mark;
  return read_typed_mark(store, typed_mark_name(lock, once), deadline);
}

bool is_extended(const Once& once, const Mark& found) {
  return !once.is_fixed && !found.is_fixed && found.expires_in && *found.expires_in < k_mark_due;
}

Status extend_mark(LockStore& store, const Claim& claim, const Mark& found, Instant deadline,
                   Interrupt interrupt) {
  const Once& once = *claim.once;
  if (!is_extended(once, found)) return {};
  KLOCK_TRY(marks, store.marks());
  return marks->extend_marks(mark_names(claim.lock, once), once.keep, deadline, interrupt);
}

Result<bool> clear_mark(LockStore& store, const LockName& lock, const Once& once, Instant deadline) {
  KLOCK_TRY(marks, store.marks());
  KLOCK_TRY(cleared, marks->clear_mark(lock, once.key, deadline));
  const auto typed = typed_mark_name(lock, once);
  KLOCK_TRY(mark, read_typed_mark(store, typed, deadline));
  if (mark) KLOCK_CHECK(marks->clear_mark(typed->lock, typed->key, deadline));
  return cleared || mark.has_value();
}

std::unique_ptr<Acquisition> with_typed_mark(LockStore& store, const Claim& claim,
                                             std::unique_ptr<Acquisition> inner) {
  auto typed = claim.once ? typed_mark_name(claim.lock, *claim.once) : std::nullopt;
  if (!typed) return inner;
  return std::make_unique<TypedMarkCheck>(store, *std::move(typed), std::move(inner));
}

}  // namespace klock
