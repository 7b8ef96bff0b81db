// SPDX-License-Identifier: MIT
// The settings that -v lists. They are printed last, because people first want to see what has happened.
#pragma once

#include "output/message.hpp"

#include <string>
#include <utility>
#include <vector>

namespace klock {

class SettingsList {
 public:
  SettingsList() = default;
  explicit SettingsList(std::vector<std::string> lines) : lines_(std::move(lines)) {}
  SettingsList(SettingsList&&) = default;
  SettingsList& operator=(SettingsList&&) = default;
  ~SettingsList() { show(); }

  // Only the first call prints. Call this before the process dies of a signal, as no destructor runs then.
  void show() const {
    for (const std::string& line : std::exchange(lines_, {})) Messenger(1).explain(line);
  }

 private:
  mutable std::vector<std::string> lines_;
};

}  // namespace klock
