// SPDX-License-Identifier: MIT
#pragma once

#include "output/message.hpp"

#include <string>
#include <utility>
#include <vector>

namespace klock {

// The settings that -v lists. They come last, because people look first for what happened.
class SettingsList {
 public:
  SettingsList() = default;
  explicit SettingsList(std::vector<std::string> lines) : lines_(std::move(lines)) {}
  SettingsList(SettingsList&&) = default;
  SettingsList& operator=(SettingsList&&) = default;
  ~SettingsList() { show(); }

  // Only the first call prints. Call it if a signal is going to end the process.
  void show() const {
    for (const std::string& line : std::exchange(lines_, {})) Messenger(1).explain(line);
  }

 private:
  mutable std::vector<std::string> lines_;
};

}  // namespace klock
