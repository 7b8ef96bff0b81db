// SPDX-License-Identifier: MIT
#include "holder/hold_environment.hpp"

#include "holder/hold_label.hpp"
#include "util/environment.hpp"
#include "util/text/split.hpp"

#include <algorithm>
#include <cstddef>
#include <string_view>

namespace klock {
namespace {

constexpr std::size_t k_token_length = 32;
constexpr std::string_view k_local = "local:";
constexpr std::string_view k_unlocked = "none:";

std::string_view prefix_of(Fallback fallback) {
  return fallback == Fallback::local ? k_local : fallback == Fallback::unlocked ? k_unlocked : "";
}

std::string& adopted_tokens() {
  static std::string held;
  return held;
}

std::string& forgotten_token() {
  static std::string value;
  return value;
}

void add(std::vector<KnownToken>& tokens, std::string_view text) {
  auto known = parse_token(text);
  const auto same = [&](const KnownToken& other) { return other.token.value == known->token.value; };
  if (known && std::none_of(tokens.begin(), tokens.end(), same)) tokens.push_back(*std::move(known));
}

// Shortens `tokens` to `most` by dropping from the middle: the oldest tokens belong to our callers and must
// stay.
void drop_from_middle(std::vector<KnownToken>& tokens, std::size_t most) {
  if (tokens.size() <= most) return;
  const auto surplus = static_cast<std::ptrdiff_t>(tokens.size() - most);
  const auto middle = tokens.begin() + static_cast<std::ptrdiff_t>(most / 2);
  tokens.erase(middle, middle + surplus);
}

// Shortens `tokens` towards `most` by dropping tokens that have no live keeper, oldest first. The first
// `most` / 2 tokens always stay. More than `most` tokens may remain. Reads all of /proc if there are more
// than `most` tokens.
void drop_unkept(std::vector<KnownToken>& tokens, std::size_t most) {
  if (tokens.size() <= most) return;
  const std::set<std::string> kept = kept_holds();
  auto next = tokens.begin() + static_cast<std::ptrdiff_t>(most / 2);
  while (tokens.size() > most && next != tokens.end())
    next = kept.contains(next->token.id()) ? next + 1 : tokens.erase(next);
}

}  // namespace

std::optional<KnownToken> parse_token(std::string_view text) {
  Fallback fallback = Fallback::none;
  for (const Fallback other : {Fallback::local, Fallback::unlocked})
    if (text.starts_with(prefix_of(other))) fallback = other;
  text.remove_prefix(prefix_of(fallback).size());
  if (text.size() != k_token_length || text.find_first_not_of("0123456789abcdef") != std::string_view::npos)
    return std::nullopt;
  return KnownToken{Token{std::string(text)}, fallback};
}

std::string token_text(const KnownToken& known) {
  return std::string(prefix_of(known.fallback)) + known.token.value;
}

std::vector<KnownToken> parse_tokens(std::string_view held) {
  std::vector<KnownToken> tokens;
  for (const std::string& word : split_at(held, ' ')) add(tokens, word);
  return tokens;
}

void adopt_tokens(const std::vector<KnownToken>& tokens) {
  for (const KnownToken& known : tokens) adopted_tokens() += token_text(known) + " ";
}

void forget_token(const Token& token) {
  forgotten_token() = token.value;
}

std::vector<KnownToken> known_tokens() {
  std::vector<KnownToken> tokens = parse_tokens(adopted_tokens() + variable_text("KLOCK_HELD"));
  add(tokens, variable_text("KLOCK_TOKEN"));
  drop_from_middle(tokens, k_most_tokens);
  std::erase_if(tokens, [](const KnownToken& known) { return known.token.value == forgotten_token(); });
  return tokens;
}

std::vector<Token> ancestor_tokens() {
  std::vector<Token> tokens;
  for (KnownToken& known : known_tokens())
    if (known.fallback != Fallback::unlocked) tokens.push_back(std::move(known.token));
  return tokens;
}

std::string held_tokens(const KnownToken& own) {
  std::vector<KnownToken> tokens = known_tokens();
  drop_unkept(tokens, k_most_tokens - 1);
  drop_from_middle(tokens, k_most_tokens - 1);
  std::string text;
  for (const KnownToken& known : tokens) text += token_text(known) + " ";
  return text + token_text(own);
}

std::vector<std::pair<std::string, std::string>> hold_variables(const Claim& claim, Fallback fallback,
                                                                std::uint64_t fence) {
  const KnownToken own{claim.token, fallback};
  return {{"KLOCK_NAME", claim.lock.as_typed()},
          {"KLOCK_TOKEN", token_text(own)},
          {"KLOCK_FENCE", std::to_string(fence)},
          {"KLOCK_MODE", std::string(mode_name(claim.mode))},
          {"KLOCK_HELD", held_tokens(own)}};
}

bool is_among(const std::vector<Holder>& holders, const std::vector<Token>& ours) {
  return std::any_of(holders.begin(), holders.end(), [&](const Holder& holder) {
    return std::any_of(ours.begin(), ours.end(), [&](const Token& token) { return token.id() == holder.id; });
  });
}

}  // namespace klock
