// SPDX-License-Identifier: MIT
// The types of an embedded Lua script and of its arguments. The build generates the scripts themselves
// (scripts.hpp) from scripts/interface.cmake.
#pragma once

#include <concepts>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace klock::redis {

// A Lua script as EVALSHA and EVAL want it.
struct Script {
  const char* sha;  // SHA-1 of `text`
  const char* text;
  const Script* many = nullptr;  // makes many calls of this script, if there is one; see scripts/many.lua
};

// A view of the caller's data. It has no default, so a call that leaves out an argument does not compile.
template <class View>
struct Required {
  template <std::convertible_to<View> Given>
  Required(const Given& given) : value(given) {}  // NOLINT(google-explicit-constructor)
  Required(std::string&&) = delete;               // The view would outlive the string.
  View value;
};
using Argument = Required<std::string_view>;
using ListArgument = Required<std::span<const std::string_view>>;

// The strings in the order in which a script gets them.
inline std::vector<std::string_view> argv_of(std::initializer_list<Argument> arguments,
                                             std::span<const std::string_view> list = {}) {
  std::vector<std::string_view> argv;
  argv.reserve(arguments.size() + list.size());
  for (const Argument& argument : arguments) argv.push_back(argument.value);
  argv.insert(argv.end(), list.begin(), list.end());
  return argv;
}

}  // namespace klock::redis
