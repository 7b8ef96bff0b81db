// SPDX-License-Identifier: MIT
// The JSON output of lock states and of --once marks. The functions are declared in output/state_text.hpp.
#include "output/human_time.hpp"
#include "output/json.hpp"
#include "output/state_text.hpp"
#include "util/text/wall_time.hpp"

namespace klock {
namespace {

Json pid_or_null(pid_t pid) {
  return pid > 0 ? Json(pid) : Json(nullptr);
}

Json holder_json(const Holder& holder) {
  Json json{
      {"id", text_or_null(holder.id)},
      {"user", text_or_null(holder.who.user)},
      {"host", text_or_null(holder.who.host)},
      {"pid", pid_or_null(holder.who.pid)},
      {"program", text_or_null(holder.who.program)},
      {"message", text_or_null(holder.who.message)},
      {"since", holder.since_wall_ms > 0 ? text_or_null(utc_time(holder.since_wall_ms)) : Json(nullptr)},
      {"held_ms", ms_or_null(holder.held)},
      {"expires_in_ms", ms_or_null(holder.expires_in)},
      {"fence", holder.fence != 0 ? Json(holder.fence) : Json(nullptr)},
      {"cooldown", holder.cooldown},
      {"foreign", holder.foreign}};
  if (holder.servers != 0) json["servers"] = holder.servers;
  if (const auto time = holder.unrenewed_for()) json["unrenewed_ms"] = time->count();
  if (holder.stop)
    json["stop_requested"] = {{"by", text_or_null(holder.stop->by)},
                              {"reason", text_or_null(holder.stop->reason)}};
  if (!holder.foreign) return json;
  json["what"] = text_or_null(holder.what);
  json["client"] = text_or_null(holder.client);
  return json;
}

Json waiter_json(const Waiter& waiter) {
  return {{"user", text_or_null(waiter.who.user)},
          {"host", text_or_null(waiter.who.host)},
          {"pid", pid_or_null(waiter.who.pid)},
          {"mode", std::string(mode_name(waiter.mode))},
          {"waiting_ms", ms_or_null(waiter.waiting)}};
}

Json lock_json(const LockState& state, const std::string& store) {
  Json json{
      {"name", state.lock.name},
      {"key", state.lock.key},
      {"store", store},
      {"state", occupancy_name(state.occupancy)},
      {"mode", state.occupancy == Occupancy::held ? Json(std::string(mode_name(state.mode))) : Json(nullptr)},
      {"slots", state.slots != 0 ? Json(state.slots) : Json(nullptr)},
      {"holders", Json::array()},
      {"waiters", Json::array()}};
  if (state.pause) json["paused"] = pause_json(*state.pause);
  if (state.servers != 0) json["servers"] = {{"configured", state.servers}, {"answered", state.answered}};
  for (const Holder& holder : state.holders) json["holders"].push_back(holder_json(holder));
  for (const Waiter& waiter : state.waiters) json["waiters"].push_back(waiter_json(waiter));
  return json;
}

}  // namespace

std::string status_json(const std::vector<LockState>& states, const std::string& store,
                        const Batches* batches) {
  Json json = Json::array();
  for (const LockState& state : states) {
    json.push_back(lock_json(state, store));
    if (batches != nullptr) json.back()["batch"] = batch_json(find_batch(*batches, state.lock));
  }
  return indented(json);
}

std::string mark_json(const LockName& lock, const std::string& store, const std::string& once,
                      const std::optional<Mark>& mark) {
  const Mark known = mark.value_or(Mark{});
  const Json json{
      {"name", lock.name},
      {"key", lock.key},
      {"store", store},
      {"once", once},
      {"completed", mark.has_value()},
      {"user", text_or_null(known.who.user)},
      {"host", text_or_null(known.who.host)},
      {"pid", pid_or_null(known.who.pid)},
      {"program", text_or_null(known.who.program)},
      {"message", text_or_null(known.who.message)},
      {"since", known.since_wall_ms > 0 ? text_or_null(utc_time(known.since_wall_ms)) : Json(nullptr)},
      {"expires_in_ms", ms_or_null(known.expires_in)}};
  return indented(json);
}

}  // namespace klock
