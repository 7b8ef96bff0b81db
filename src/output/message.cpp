// SPDX-License-Identifier: MIT
#include "output/message.hpp"

#include "output/escape.hpp"
#include "output/human_time.hpp"
#include "util/files/file_limit.hpp"
#include "util/signal_set.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"
#include "util/text/wall_time.hpp"

#include <signal.h>
#include <time.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>

namespace klock {
namespace {

// Discards the SIGPIPE that klock's own write has caused. Where SIGPIPE is blocked, as in `klock run`, the
// signal would stay pending. It would later look like a signal that somebody sent, and end the wait for a
// lock.
void drop_own_sigpipe() {
  const sigset_t pipe = only(SIGPIPE);
  const timespec at_once{};
  sigtimedwait(&pipe, nullptr, &at_once);
}

void write_line(const std::string& text) {
  const std::string line = "klock: " + terminal_safe(text) + "\n";
  const NoFileLimitSignal quiet;
  // Do not retry: nothing can be done about a failure, and the rest of a partial write could land in the
  // middle of another process's line.
  if (::write(STDERR_FILENO, line.data(), line.size()) < 0 && errno == EPIPE) drop_own_sigpipe();
}

void append_part(std::string& text, std::string_view before, const std::string& part,
                 std::string_view after) {
  if (part.empty()) return;
  if (!text.empty()) text += before;
  text.append(part).append(after);
}

}  // namespace

void Messenger::usage(const std::string& text) const {
  write_line(text);
}

void Messenger::tell(const std::string& text) const {
  if (verbosity_ >= 0) write_line(text);
}

void Messenger::explain(const std::string& text) const {
  if (verbosity_ > 0) write_line(text);
}

std::string about(const std::string& name, const std::string& what, const std::string& store,
                  const std::string& hint) {
  constexpr std::size_t k_longest_name_shown = 512;  // an invalid name can have any length
  std::string text = shortened(masked_urls(name), k_longest_name_shown);
  append_part(text, ": ", what, "");
  append_part(text, " (", store, text.empty() ? "" : ")");
  append_part(text, "; ", hint, "");
  return terminal_safe(text);
}

std::string about(const std::string& name, const Error& error, const std::string& store) {
  return about(name, error.what, store, error.hint.text);
}

std::string describe_process(const ProcessInfo& who) {
  std::string text = escape_text(who.user, 64);
  append_part(text, "@", escape_text(who.host, 255), "");
  if (who.user.empty() && !who.host.empty()) text = "someone@" + text;
  if (who.pid > 0) append_part(text, " ", "pid " + std::to_string(who.pid), "");
  if (!who.program.empty()) append_part(text, " ", "(" + escape_text(who.program, 100) + ")", "");
  return text.empty() ? "someone" : text;
}

std::string unrenewed_time_left(const Holder& holder) {
  if (holder.foreign || holder.who.pid > 0 || !holder.expires_in) return {};
  return human_duration(*holder.expires_in) + " left";
}

std::string describe_stop_request(const StopRequest& request) {
  const std::string by = escape_text(request.by, 320);
  if (request.released) return "released by its token" + (by.empty() ? "" : ", by " + by);
  return "by " + by + (request.reason.empty() ? "" : ", reason: " + escape_text(request.reason));
}

std::string describe_release(const StopRequest& request) {
  if (request.released) return "the lock was " + describe_stop_request(request);
  std::string text = (request.by.empty() ? "someone" : escape_text(request.by, 320)) + " forced the release";
  append_part(text, ", reason: ", escape_text(request.reason), "");
  return text;
}

std::string describe_client(const Holder& holder) {
  return holder.client.empty() ? "another client" : "another client, probably " + holder.client;
}

std::string describe_holder(const Holder& holder) {
  if (holder.foreign) {
    std::string text = describe_client(holder);
    if (!holder.what.empty()) text += " (" + escape_text(holder.what, 200) + ")";
    return text;
  }
  std::string text = describe_process(holder.who);
  const std::string since = holder.since_wall_ms > 0 ? local_time(holder.since_wall_ms) : std::string();
  if (!since.empty()) text += " since " + since;
  if (holder.held)
    text += (since.empty() ? " for " : " (") + human_duration(*holder.held) + (since.empty() ? "" : ")");
  append_part(text, ", ", unrenewed_time_left(holder), "");
  append_part(text, ": ", escape_text(holder.who.message, 500), "");
  return text;
}

std::string describe_unrenewed(const Holder& holder) {
  return "not renewed for " + human_duration(*holder.unrenewed_for()) +
         ": the holder may be frozen, cut off or dead";
}

std::string describe_pause(const Pause& pause) {
  std::string text = "paused";
  if (!pause.who.user.empty()) text += " by " + escape_text(pause.who.user + "@" + pause.who.host, 300);
  if (pause.until_wall_ms > 0) text += " until " + local_time(pause.until_wall_ms);
  return pause.who.message.empty() ? text : text + ": " + escape_text(pause.who.message, 500);
}

std::string describe_mark(const Mark& mark) {
  std::string text = "completed by " + describe_process(mark.who);
  const std::string since = mark.since_wall_ms > 0 ? local_time(mark.since_wall_ms) : std::string();
  append_part(text, " at ", since, "");
  if (mark.expires_in) text += ", kept for " + human_duration(*mark.expires_in) + " more";
  append_part(text, ": ", escape_text(mark.who.message, 500), "");
  return text;
}

}  // namespace klock
