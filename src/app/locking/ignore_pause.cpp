// SPDX-License-Identifier: MIT
#include "app/locking/ignore_pause.hpp"

#include "store/ignored_pauses.hpp"

namespace klock {

void apply_ignore_pause(const RunRequest& request, Context& context) {
  if (!request.ignore_pause) return;
  const auto add = [&](const std::string& name, const std::optional<std::string>& key) {
    if (auto lock = make_lock_name(context.settings.prefix.value, name, key))
      context.ignored_pauses.push_back(*std::move(lock));
  };
  add(request.name, request.key);
  for (const std::string& name : request.also) add(name, {});
  if (request.job) add(*request.job, {});
  context.store = ignore_present_pauses(std::move(context.store), context.ignored_pauses);
}

void note_ignored_pauses(const Context& context) {
  if (!context.ignored_pauses.empty())
    static_cast<void>(context.store->pause_of(context.ignored_pauses.front(), context.deadline()));
}

}  // namespace klock
