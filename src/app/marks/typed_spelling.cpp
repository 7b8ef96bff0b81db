// SPDX-License-Identifier: MIT
#include "app/marks/typed_spelling.hpp"

namespace klock {
namespace {

// nullopt: the typed spelling is the normal one.
std::optional<MarkerName> typed_marker_name(const LockName& lock, const Once& once) {
  if (lock.typed_key.empty() && once.typed == once.key) return std::nullopt;
  return MarkerName{lock.typed_key.empty() ? lock : LockName{lock.typed, lock.typed_key}, once.typed};
}

Result<std::optional<Marker>> read_typed_marker(LockStore& store, const std::optional<MarkerName>& name,
                                                Instant deadline) {
  if (!name) return std::nullopt;
  KLOCK_TRY(markers, store.markers());
  auto marker = markers->marker(name->lock, name->key, deadline);
  if (!marker && marker.error().kind == ErrorKind::refused) return std::nullopt;
  return marker;
}

class TypedMarkerCheck final : public Acquisition {
 public:
  TypedMarkerCheck(LockStore& store, MarkerName name, std::unique_ptr<Acquisition> inner)
      : store_(store), name_(std::move(name)), inner_(std::move(inner)) {}

  Result<Attempt> attempt(bool enqueue, Instant deadline, Interrupt interrupt) override {
    KLOCK_TRY(marker, read_typed_marker(store_, name_, deadline));
    if (marker) return Completed{*std::move(marker)};
    return inner_->attempt(enqueue, deadline, interrupt);
  }
  Result<Wake> wait_for_change(Instant until, Interrupt interrupt) override {
    return inner_->wait_for_change(until, interrupt);
  }
  void cancel(const WaitEnd& end, Instant deadline) override { inner_->cancel(end, deadline); }
  std::unique_ptr<Hold> take_hold() override { return inner_->take_hold(); }

 private:
  LockStore& store_;
  const MarkerName name_;
  const std::unique_ptr<Acquisition> inner_;
};

}  // namespace

std::vector<MarkerName> marker_names(const LockName& lock, const Once& once) {
  std::vector<MarkerName> names{{lock, once.key}};
  if (auto typed = typed_marker_name(lock, once)) names.push_back(*std::move(typed));
  return names;
}

Result<std::optional<Marker>> find_marker(LockStore& store, const LockName& lock, const Once& once,
                                          Instant deadline) {
  KLOCK_TRY(markers, store.markers());
  KLOCK_TRY(marker, markers->marker(lock, once.key, deadline));
  if (marker) return marker;
  return read_typed_marker(store, typed_marker_name(lock, once), deadline);
}

Status extend_marker(LockStore& store, const Claim& claim, const Marker& found, Instant deadline,
                     Interrupt interrupt) {
  const Once& once = *claim.once;
  if (once.is_fixed || found.is_fixed || !found.expires_in || *found.expires_in >= k_marker_due) return {};
  KLOCK_TRY(markers, store.markers());
  return markers->extend_markers(marker_names(claim.lock, once), once.keep, deadline, interrupt);
}

Result<bool> clear_marker(LockStore& store, const LockName& lock, const Once& once, Instant deadline) {
  KLOCK_TRY(markers, store.markers());
  KLOCK_TRY(cleared, markers->clear_marker(lock, once.key, deadline));
  const auto typed = typed_marker_name(lock, once);
  KLOCK_TRY(marker, read_typed_marker(store, typed, deadline));
  if (marker) KLOCK_CHECK(markers->clear_marker(typed->lock, typed->key, deadline));
  return cleared || marker.has_value();
}

std::unique_ptr<Acquisition> with_typed_marker(LockStore& store, const Claim& claim,
                                               std::unique_ptr<Acquisition> inner) {
  auto typed = claim.once ? typed_marker_name(claim.lock, *claim.once) : std::nullopt;
  if (!typed) return inner;
  return std::make_unique<TypedMarkerCheck>(store, *std::move(typed), std::move(inner));
}

}  // namespace klock
