// SPDX-License-Identifier: MIT
#include "store/redis/client/merged_calls.hpp"

#include <algorithm>

namespace klock::redis {
namespace {

// The server serves no other client during a script, and so many calls take a few milliseconds.
constexpr std::size_t k_most_merged_calls = 64;

std::string_view common_start(const std::vector<std::string_view>& texts) {
  std::string_view start = texts.front();
  for (const std::string_view text : texts)
    while (!text.starts_with(start)) start.remove_suffix(1);
  return start;
}

std::string_view common_end(const std::vector<std::string_view>& texts) {
  std::string_view end = texts.front();
  for (const std::string_view text : texts)
    while (!text.ends_with(end)) end.remove_prefix(1);
  return end;
}

}  // namespace

MergedCalls::MergedCalls(std::span<const ScriptCall* const> calls)
    : count_(calls.size()), call_{*calls.front()->script.many, {}, calls.front()->common_keys, {}} {
  const ScriptCall& first = *calls.front();
  for (const ScriptCall* const call : calls) {
    call_.keys.insert(call_.keys.end(), call->keys.begin(), call->keys.end());
    call_.probe |= call->probe;
  }
  for (const std::size_t number : {count_, first.keys.size(), first.arguments.size()}) add_number(number);
  const std::size_t starts = call_.arguments.size();
  call_.arguments.insert(call_.arguments.end(), first.arguments.begin(), first.arguments.end());
  for (std::size_t position = 0; position < first.arguments.size(); ++position) {
    std::vector<std::string_view> texts;
    for (const ScriptCall* const call : calls) texts.push_back(call->arguments[position]);
    if (std::ranges::count(texts, texts.front()) == std::ssize(texts)) continue;
    const std::string_view start = call_.arguments[starts + position] = common_start(texts);
    for (std::string_view& text : texts) text.remove_prefix(start.size());
    add_number(position + 1);
    const std::string_view end = call_.arguments.emplace_back(common_end(texts));
    for (const std::string_view text : texts)
      call_.arguments.push_back(text.substr(0, text.size() - end.size()));
  }
}

void MergedCalls::split(Io<Reply> answer, std::vector<Io<Reply>>& answers) const {
  if (answer && answer->items.size() != count_) answer = unexpected_reply();
  for (std::size_t i = 0; i < count_; ++i)
    if (!answer)
      answers.push_back(answer);
    else if (Reply& reply = answer->items[i]; reply.is_error() || reply.type == Reply::Type::nil)
      answers.emplace_back(unexpected_reply());
    else
      answers.emplace_back(std::move(reply));
}

std::span<const ScriptCall* const> front_to_merge(std::span<const ScriptCall* const> calls) {
  const ScriptCall& first = *calls.front();
  const auto fits = [&](const ScriptCall* call) {
    return &call->script == &first.script && call->arguments.size() == first.arguments.size() &&
           call->common_keys == first.common_keys;
  };
  calls = calls.first(std::min(calls.size(), k_most_merged_calls));
  return {calls.begin(), std::ranges::find_if_not(calls, fits)};
}

}  // namespace klock::redis
