// SPDX-License-Identifier: MIT
// A value or an error: the part of C++23's std::expected that klock uses, with the same meanings. The general
// implementations for C++20 take a quarter of the compiler's time.
#pragma once

#include <new>
#include <optional>
#include <type_traits>
#include <utility>

namespace klock {

// An error on its way into any Expected.
template <class E>
struct Unexpected {
  explicit Unexpected(E given) : error(std::move(given)) {}
  E error;
};

// `*` and `->` need a value, and error() needs an error.
template <class T, class E>
class Expected {
 public:
  // NOLINTBEGIN(google-explicit-constructor): a function returns either of the two as it is.
  Expected() requires std::is_default_constructible_v<T> : value_() {}
  template <class U = T>
  requires(!std::is_same_v<std::remove_cvref_t<U>, Expected> && std::is_convertible_v<U, T>)
      Expected(U&& value)
      : value_(static_cast<U&&>(value)) {}
  Expected(Unexpected<E> failure) : error_(std::move(failure.error)), has_value_(false) {}
  // NOLINTEND(google-explicit-constructor)
  // For a T that is an Expected too, whose error is not to become ours.
  Expected(std::in_place_t, T value) : value_(std::move(value)) {}

  Expected(const Expected& other) requires std::is_copy_constructible_v<T> : has_value_(other.has_value_) {
    if (has_value_)
      ::new (&value_) T(other.value_);
    else
      ::new (&error_) E(other.error_);
  }
  Expected(Expected&& other) noexcept : has_value_(other.has_value_) {
    if (has_value_)
      ::new (&value_) T(std::move(other.value_));
    else
      ::new (&error_) E(std::move(other.error_));
  }
  Expected& operator=(Expected other) noexcept {
    this->~Expected();
    return *::new (this) Expected(std::move(other));
  }
  ~Expected() {
    if (has_value_)
      value_.~T();
    else
      error_.~E();
  }

  bool has_value() const { return has_value_; }
  explicit operator bool() const { return has_value_; }

  T& operator*() & { return value_; }
  const T& operator*() const& { return value_; }
  T&& operator*() && { return static_cast<T&&>(value_); }
  T* operator->() { return &value_; }
  const T* operator->() const { return &value_; }

#ifdef __cpp_exceptions
  // For the tests, which an exception fails.
  T value() const& {
    return has_value_ ? value_ : throw std::bad_optional_access();
  }
  T value() && {
    return has_value_ ? std::move(value_) : throw std::bad_optional_access();
  }
#endif

  E& error() & {
    return error_;
  }
  const E& error() const& {
    return error_;
  }
  E&& error() && {
    return static_cast<E&&>(error_);
  }

  T value_or(T other) const& {
    return has_value_ ? value_ : other;
  }
  T value_or(T other) && {
    return std::move(has_value_ ? value_ : other);
  }

  // Both pass an error on. `next` returns an Expected, and `convert` a plain value.
  template <class Next>
  auto and_then(Next next) && -> decltype(next(std::declval<T>())) {
    if (!has_value_) return Unexpected(std::move(error_));
    return next(std::move(value_));
  }
  template <class Convert>
  auto transform(Convert convert) && -> Expected<decltype(convert(std::declval<T>())), E> {
    if (!has_value_) return Unexpected(std::move(error_));
    return convert(std::move(value_));
  }

  // An error equals no value.
  template <class U>
  bool operator==(const U& value) const {
    return has_value_ && value_ == value;
  }

 private:
  union {
    T value_;
    E error_;
  };
  bool has_value_ = true;
};

template <class E>
class Expected<void, E> {
 public:
  Expected() = default;
  // NOLINTNEXTLINE(google-explicit-constructor)
  Expected(Unexpected<E> failure) : error_(std::move(failure.error)) {}

  bool has_value() const { return !error_; }
  explicit operator bool() const { return !error_; }

  E& error() & { return *error_; }
  const E& error() const& { return *error_; }
  E&& error() && { return *std::move(error_); }

  template <class Next>
  auto and_then(Next next) const -> decltype(next()) {
    if (error_) return Unexpected(*error_);
    return next();
  }

 private:
  std::optional<E> error_;
};

}  // namespace klock
