// SPDX-License-Identifier: MIT
#include "app/nesting/hold_places.hpp"

#include "config/setting_table.hpp"
#include "holder/hold_label.hpp"
#include "proc/process_kind.hpp"
#include "util/text/join.hpp"
#include "util/text/number.hpp"
#include "util/text/percent.hpp"
#include "util/text/split.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>

namespace klock {
namespace {

constexpr char k_places_variable[] = "KLOCK_PLACES";
// The most bytes that places may take in KLOCK_PLACES, and again in KLOCK_HELD. klock adds at most 32 KiB to
// a command's environment.
constexpr std::size_t k_room_for_places = 14'000;

// Returns ",NAME=VALUE", with % escapes in the value for everything that a shell would split or expand.
std::string field_text(std::string_view name, std::string_view value) {
  return "," + std::string(name) + "=" + percent_encode_except(value, "/:.-_@+");
}

std::string place_text(const HoldPlace& place) {
  std::string text = place.id;
  for (const std::string& name : place.names) text += field_text("name", name);
  if (place.key) text += field_text("key", *place.key);
  if (place.owner != 0) text += field_text("owner", std::to_string(place.owner));
  if (place.fence != 0) text += field_text("fence", std::to_string(place.fence));
  if (place.is_of_run) text += field_text("run", "1");
  for (const auto& [name, value] : place.store) text += field_text(name, value);
  return text;
}

std::optional<HoldPlace> parse_place(const std::string& word) {
  if (word.find(',') != Token::k_id_size) return std::nullopt;
  HoldPlace place;
  place.id = word.substr(0, Token::k_id_size);
  for (const std::string& field : split_at(word.substr(Token::k_id_size), ',')) {
    const std::size_t equals = field.find('=');
    const auto value = percent_decode(field.substr(equals + 1));
    if (equals == std::string::npos || !value) return std::nullopt;
    const std::string name = field.substr(0, equals);
    if (name == "name")
      place.names.push_back(*value);
    else if (name == "key")
      place.key = value;
    else if (name == "owner")
      place.owner = to_number<pid_t>(*value).value_or(0);
    else if (name == "fence")
      place.fence = to_number<std::uint64_t>(*value).value_or(0);
    else if (name == "run")
      place.is_of_run = true;
    else
      place.store[name] = *value;
  }
  return place;
}

// Returns the places in `text` whose token is among `tokens`, without duplicates.
std::vector<HoldPlace> parse_places(const std::string& text, std::vector<KnownToken> tokens) {
  std::vector<HoldPlace> places;
  for (const std::string& word : split_at(text, ' ')) {
    auto place = parse_place(word);
    if (place &&
        std::erase_if(tokens, [&](const KnownToken& one) { return one.token.id() == place->id; }) > 0)
      places.push_back(*std::move(place));
  }
  return places;
}

std::string held_variable() {
  const char* const held = std::getenv("KLOCK_HELD");
  return held != nullptr ? held : "";
}

// Joins the places into one value. If they exceed k_room_for_places, those in the middle of the list are
// dropped, so that the oldest and the newest remain.
std::string places_text(const std::vector<HoldPlace>& places) {
  std::vector<std::string> words;
  for (const HoldPlace& place : places)
    if (std::string word = place_text(place); word.size() <= k_room_for_places)
      words.push_back(std::move(word));
  while (join(words, " ").size() > k_room_for_places)
    words.erase(words.begin() + (std::ssize(words) - 1) / 2);
  return join(words, " ");
}

bool options_choose_the_place(const LockRequest& request) {
  return request.key ||
         std::ranges::any_of(request.flags, [](const auto& flag) { return finds_locks(flag.first); });
}

// Whether `shell` has started one of our callers with `&`.
bool is_in_background_of(pid_t shell) {
  std::vector<ProcessFacts> callers = ancestor_processes();
  callers.insert(callers.begin(), facts_of(getpid()).value_or(ProcessFacts{}));
  const auto owner = std::ranges::find(callers, shell, &ProcessFacts::pid);
  return owner != callers.end() && owner != callers.begin() && is_background_job(*std::prev(owner), *owner);
}

}  // namespace

std::vector<HoldPlace> known_places(const std::vector<KnownToken>& tokens) {
  if (tokens.empty()) return {};
  const char* const places = std::getenv(k_places_variable);
  return parse_places(
      (places != nullptr ? places : values_among_ancestors(k_places_variable)) + " " + held_variable(),
      tokens);
}

bool holds_only_other_locks(pid_t run) {
  std::vector<HoldPlace> places;
  for (const std::string& word : split_at(shown_values(run, k_places_variable), ' '))
    if (auto place = parse_place(word)) places.push_back(*std::move(place));
  return places.size() > 1 && std::none_of(places.begin(), places.end() - 1, [&](const HoldPlace& outer) {
           return std::ranges::find_first_of(outer.names, places.back().names) != outer.names.end();
         });
}

void drop_tokens_of_callers(const std::string& name, std::vector<KnownToken>& tokens) {
  if (tokens.size() <= 1) return;
  std::vector<HoldPlace> places = known_places();
  std::erase_if(places, [word = normal_word(name)](const HoldPlace& place) {
    return std::ranges::count(place.names, word) == 0;
  });
  if (places.empty() || places.back().owner == 0) return;
  const HoldPlace& own = places.back();
  const std::string first = tokens.front().token.id();
  const bool is_worker = places.size() > 1 && is_in_background_of(own.owner);
  for (const HoldPlace& place : places)
    if ((place.owner != own.owner || (is_worker && &place != &own)) && place.store == own.store &&
        place.key == own.key && place.id != first)
      std::erase_if(tokens, [&](const KnownToken& known) { return known.token.id() == place.id; });
}

std::vector<std::pair<std::string, std::string>> variables_with_place(const LockRequest& request,
                                                                      const Settings& settings,
                                                                      const std::vector<Claim>& claims,
                                                                      Fallback fallback, std::uint64_t fence,
                                                                      pid_t owner) {
  HoldPlace own{claims.front().token.id(), {}, request.key, place_of(settings), owner, fence};
  own.is_of_run = !claims.front().for_script;
  for (const Claim& claim : claims) own.names.push_back(normal_word(claim.lock.name));
  if (fallback != Fallback::none) own.store.erase("url");  // the token already names the fallback store
  std::vector<HoldPlace> all = known_places();
  std::vector<HoldPlace> chosen = parse_places(held_variable(), known_tokens());
  if (options_choose_the_place(request)) chosen.push_back(own);
  all.push_back(std::move(own));
  auto variables = hold_variables(claims.front(), fallback, fence);
  for (auto& [name, value] : variables)
    if (name == "KLOCK_HELD" && !chosen.empty()) value.insert(0, places_text(chosen) + " ");
  if (!request.items.empty())
    variables.emplace_back("KLOCK_ITEM", claims.front().lock.as_typed().substr(request.name.size() + 1));
  variables.emplace_back(k_places_variable, places_text(all));
  return variables;
}

}  // namespace klock
