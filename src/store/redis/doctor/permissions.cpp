// SPDX-License-Identifier: MIT
#include "store/redis/doctor/permissions.hpp"

#include "store/redis/facts/remedy.hpp"
#include "store/redis/schema/keys.hpp"
#include "store/redis/wire/protocol.hpp"
#include "util/text/join.hpp"

#include <algorithm>
#include <array>
#include <optional>

namespace klock::redis {
namespace {

// No script has this digest. The server checks the rights on the keys before it looks for the script.
constexpr const char* k_no_script = "0000000000000000000000000000000000000000";
constexpr std::size_t k_needs = static_cast<std::size_t>(Need::status) + 1;
constexpr const char* k_name = "NAME";  // stands for the lock's name in messages

std::vector<std::string> names_of(const LockKeys& keys) {
  return {keys.key,      keys.holders, keys.waiters, keys.queue,  keys.fence,
          keys.requests, keys.readers, keys.slots,   keys.joined, keys.once_key("KEY")};
}

bool has(const std::vector<std::string>& names, const std::string& name) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

void add_unique(std::vector<std::string>& names, const std::string& name) {
  if (!has(names, name)) names.push_back(name);
}

struct Refusals {
  std::vector<std::string> unknown;  // commands that the server does not have
  std::vector<std::string> commands;
  std::vector<std::string> keys;
  std::vector<std::string> channels;
  std::vector<std::string> patterns;  // the ACL patterns that cover these keys and channels
  bool any() const { return !unknown.empty() || by_acl(); }
  bool by_acl() const { return !commands.empty() || !keys.empty() || !channels.empty(); }
  void add(const Refusals& others) {
    for (const std::string& command : others.unknown) add_unique(unknown, command);
    for (const std::string& command : others.commands) add_unique(commands, command);
    for (const std::string& key : others.keys) add_unique(keys, key);
    for (const std::string& channel : others.channels) add_unique(channels, channel);
    for (const std::string& pattern : others.patterns) add_unique(patterns, pattern);
  }
};

// What the server has refused. Redis and Valkey tell it only in words: "... no permissions to run the 'x'
// command", "... to access one of the keys ...", "... a key", "... channels ...".
enum class Refused : std::uint8_t { unknown, command, key, channel };
Refused refused_in(const std::string& answer) {
  const auto says = [&](const char* word) { return answer.find(word) != std::string::npos; };
  if (is_unknown_command(answer)) return Refused::unknown;
  if (!answer.starts_with("NOPERM") || says("to run ")) return Refused::command;
  return says("channel") ? Refused::channel : says("key") ? Refused::key : Refused::command;
}

std::string lower(std::string text) {
  for (char& c : text)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return text;
}

void add_refusal(Refusals& refusals, const AclProbe& trial, Refused what) {
  if (what == Refused::unknown) {
    add_unique(refusals.unknown, trial.words[0]);
  } else if (what == Refused::command) {
    add_unique(refusals.commands, trial.words[0]);
  } else {
    add_unique(what == Refused::key ? refusals.keys : refusals.channels, trial.touches);
    add_unique(refusals.patterns, (what == Refused::key ? "~" : "&") + trial.pattern);
  }
}

std::string describe(const Refusals& refusals) {
  std::string text;
  if (!refusals.unknown.empty())
    text = "the server does not know " + join(refusals.unknown, ", ") + " (renamed or disabled)";
  if (!refusals.by_acl()) return text;
  text += text.empty() ? "this user may not" : ", and this user may not";
  const char* between = " ";
  const auto add = [&](const char* doing, const std::vector<std::string>& names) {
    if (names.empty()) return;
    text += between + std::string(doing) + join(names, ", ");
    between = ", nor ";
  };
  add("run ", refusals.commands);
  add("use the keys ", refusals.keys);
  add("use the channels ", refusals.channels);
  return text;
}

// `incomplete` means that the rights to some keys or channels could not be tested: see hides_patterns().
Hint remedy_for(const Refusals& refusals, bool incomplete) {
  if (!refusals.by_acl()) return k_missing_command_hint;
  std::vector<std::string> rights;
  for (const std::string& command : refusals.commands) {
    rights.push_back(command == "PUBSUB" ? "+pubsub|numsub" : "+" + lower(command));
    // HSETNX has no harmless form that a probe could try, so it is recommended together with HINCRBY.
    if (command == "HINCRBY") rights.emplace_back("+hsetnx");
  }
  rights.insert(rights.end(), refusals.patterns.begin(), refusals.patterns.end());
  Hint remedy = refusals.unknown.empty() ? "" : std::string(k_missing_command_hint) + "; ";
  // We cannot recommend the untested patterns just in case: the server rejects them for a user who has the
  // right to all keys.
  if (incomplete) remedy.append({"do this, and run ", "doctor", " again to check the keys and channels: "});
  remedy.text += grant(join(rights, " "));
  return remedy;
}

// Whether the right to some key or channel of `need` is still unknown, because every command that would test
// it was itself refused.
bool hides_patterns(Need need, const std::vector<AclProbe>& trials, const std::vector<Reply>& replies) {
  std::vector<std::string> tested;
  for (std::size_t i = 0; i < trials.size() && i < replies.size(); ++i) {
    const bool reached =
        !replies[i].is_error() || !forbids(replies[i].text) || refused_in(replies[i].text) >= Refused::key;
    if (reached) add_unique(tested, trials[i].touches);
  }
  return std::any_of(trials.begin(), trials.end(), [&](const AclProbe& trial) {
    return trial.need == need && !trial.touches.empty() && !has(tested, trial.touches);
  });
}

constexpr const char* k_not_woken = "waiters are not woken but look again four times a second";

struct Consequence {
  Need need;
  Severity severity;
  const char* subject;
  const char* text;
};

constexpr std::array<Consequence, 7> k_consequences{{
    {Need::lock, Severity::danger, "permissions", "no lock can be taken and kept"},
    {Need::scripts, Severity::warning, "scripts", "only exclusive locks work, without a queue"},
    {Need::plain, Severity::danger, "transactions", "without scripts no lock can be taken and kept"},
    {Need::channels, Severity::warning, "channels", k_not_woken},
    {Need::index, Severity::warning, "index", "klock list and the completions do not show this user's locks"},
    {Need::log, Severity::warning, "log",
     "klock log and klock stats do not show what this user does, nor does klock jobs"},
    {Need::status, Severity::warning, "status",
     "klock status, klock list and klock log do not work for this user"},
}};

class Trials {
 public:
  Trials(const std::string& prefix, const std::string& name)
      : keys_(prefix + name, prefix), shown_(prefix + k_name, prefix) {}

  std::vector<AclProbe> all() && {
    try_keys();
    try_locks();
    try_index_and_log();
    try_channels();
    return std::move(all_);
  }

 private:
  void add(Need need, const std::string& touches, std::vector<std::string> words) {
    const std::vector<std::string_view> common = shown_.common();
    const bool on_common = std::find(common.begin(), common.end(), touches) != common.end();
    // The ACL pattern must cover every lock name: "{klock:*" for "{klock:NAME}:holders". For the keys that
    // all locks share it is "{klock:}:*", because each new group adds a key for its statistics.
    const std::size_t end = on_common ? touches.rfind("}:") + 2 : touches.rfind(k_name);
    all_.push_back({need, std::move(words), touches, on_common, acl_pattern(touches.substr(0, end))});
  }
  void try_keys();
  void try_locks();
  void try_index_and_log();
  void try_channels();

  const LockKeys keys_;
  const LockKeys shown_;
  std::vector<AclProbe> all_;
};

void Trials::try_keys() {
  const std::vector<std::string> real_names = names_of(keys_);
  const std::vector<std::string> shown_names = names_of(shown_);
  for (std::size_t i = 0; i < real_names.size(); ++i)
    add(Need::lock, shown_names[i], {"EVALSHA", k_no_script, "1", real_names[i]});
  add(Need::scripts, "", {"EVAL", "return 1", "0"});
  add(Need::one_shard, "", {"EVALSHA", k_no_script, "2", keys_.key, keys_.index});
  for (std::size_t i = 0; i < real_names.size(); ++i)
    add(Need::lock, shown_names[i], {"PEXPIRE", real_names[i], "1"});
}

void Trials::try_locks() {
  add(Need::plain, shown_.key, {"WATCH", keys_.key});
  for (const char* command : {"MULTI", "EXEC"}) add(Need::plain, "", {command});
  add(Need::lock, "", {"TIME"});
  for (const char* command : {"TYPE", "GET", "PTTL", "DEL"})
    add(Need::lock, shown_.key, {command, keys_.key});
  add(Need::queue, shown_.key, {"EXISTS", keys_.key});
  add(Need::lock, shown_.key, {"SET", keys_.key, "doctor", "XX", "PX", "1"});  // XX: only if it exists
  add(Need::lock, shown_.holders, {"HGET", keys_.holders, "doctor"});
  add(Need::lock, shown_.holders, {"HDEL", keys_.holders, "doctor"});
  // The last field has no value, so HSET fails after the rights are checked and writes nothing.
  add(Need::lock, shown_.holders, {"HSET", keys_.holders, "doctor", "1", "doctor"});
  add(Need::queue, shown_.queue, {"ZADD", keys_.queue, "XX", "1", "doctor"});
  add(Need::queue, shown_.queue, {"ZCARD", keys_.queue});
  add(Need::lock, shown_.queue, {"ZRANGE", keys_.queue, "0", "0"});
  for (const char* command : {"ZREVRANGE", "ZRANGEBYSCORE"})
    add(Need::queue, shown_.queue, {command, keys_.queue, "0", "0"});
  for (const char* command : {"ZRANK", "ZREM", "ZSCORE"})
    add(Need::queue, shown_.queue, {command, keys_.queue, "doctor"});
}

// Adds the probes for the index, the log and the statistics, and for `klock status` and `klock list`.
void Trials::try_index_and_log() {
  add(Need::index, shown_.index, {"EVALSHA", k_no_script, "1", keys_.index});
  add(Need::index, shown_.index, {"ZSCORE", keys_.index, keys_.key});
  add(Need::index, shown_.queue, {"ZREMRANGEBYSCORE", keys_.queue, "0", "0"});

  add(Need::log, shown_.events, {"EVALSHA", k_no_script, "1", keys_.events});
  // "doctor" is no number, so XADD fails after the rights are checked and writes nothing.
  add(Need::log, shown_.events, {"XADD", keys_.events, "MAXLEN", "doctor", "*", "a", "b"});
  add(Need::log, shown_.events, {"XREVRANGE", keys_.events, "0", "0"});
  add(Need::log, shown_.groups, {"EVALSHA", k_no_script, "1", keys_.groups});
  add(Need::log, shown_.other_stats, {"EVALSHA", k_no_script, "1", keys_.other_stats});
  add(Need::log, shown_.jobs, {"EVALSHA", k_no_script, "1", keys_.jobs});
  // "x" is no number, so HINCRBY writes nothing either.
  add(Need::log, shown_.other_stats, {"HINCRBY", keys_.other_stats, "doctor", "x"});

  add(Need::status, shown_.key, {"GETRANGE", keys_.key, "0", "0"});
  add(Need::status, shown_.key, {"STRLEN", keys_.key});
  add(Need::status, shown_.holders, {"HGETALL", keys_.holders});
  add(Need::status, shown_.events, {"XRANGE", keys_.events, "0", "0"});
}

void Trials::try_channels() {
  const std::string channel = keys_.channel("doctor");
  const std::string any_channel = shown_.channel("*");
  add(Need::channels, any_channel, {"PUBLISH", channel, "doctor"});
  add(Need::channels, any_channel, {"PUBSUB", "NUMSUB", channel});
  add(Need::channels, "", {"UNSUBSCRIBE"});
  add(Need::channels, "", {"MULTI"});
  add(Need::channels, any_channel, {"SUBSCRIBE", channel});
  add(Need::channels, "", {"EXEC"});
}

// The finding for a probe that fails whatever the user's rights: the server refuses a script over several
// slots, or SUBSCRIBE in a transaction. nullopt for any other reply.
std::optional<Finding> judge_difference(const AclProbe& trial, const Reply& reply) {
  if (!reply.is_error()) return std::nullopt;
  if (trial.need == Need::one_shard && reply.text.starts_with("CROSSSLOT"))
    return Finding{Severity::danger, "slots",
                   "the server refuses a script over several slots: no lock can be taken",
                   "use redis-cluster://; for shards behind one address see klock-redis(7)"};
  if (const Fault meaning = fault_of(reply.text); trial.words[0] == "SUBSCRIBE" && is_unknown_error(meaning))
    return Finding{Severity::warning, "channels",
                   "to SUBSCRIBE in a transaction " + meaning.error.what + ": " + k_not_woken,
                   "see klock-redis(7)"};
  return std::nullopt;
}

Finding judge_writes(const Reply& reply) {
  if (!reply.is_error()) return {Severity::ok, "writes", "taken"};
  const Error error = fault_of(reply.text).error;
  return {Severity::danger, "writes", error.what, error.hint};
}

}  // namespace

std::vector<AclProbe> trials(const std::string& prefix, const std::string& name) {
  return Trials(prefix, name).all();
}

std::vector<Finding> judge_permissions(const std::vector<AclProbe>& trials,
                                       const std::vector<Reply>& replies) {
  std::array<Refusals, k_needs> refusals;
  std::vector<Finding> findings;
  const auto of = [&](Need need) -> Refusals& { return refusals.at(static_cast<std::size_t>(need)); };
  for (std::size_t i = 0; i < trials.size() && i < replies.size(); ++i) {
    const AclProbe& trial = trials[i];
    const Reply& reply = replies[i];
    // Do not repeat what is already reported as missing for locks.
    const Refusals& locks = of(Need::lock);
    const bool told =
        trial.need != Need::lock && (has(locks.unknown, trial.words[0]) ||
                                     has(locks.commands, trial.words[0]) || has(locks.keys, trial.touches));
    if (reply.is_error() && forbids(reply.text)) {
      const Refused what = refused_in(reply.text);
      // A refused EVAL or EVALSHA counts against scripts, even in a probe that uses EVALSHA only to test a
      // key.
      const bool of_scripts =
          (what == Refused::command || what == Refused::unknown) && forbids(reply.text, "eval");
      if (!told) add_refusal(of(of_scripts ? Need::scripts : trial.need), trial, what);
    } else if (auto difference = judge_difference(trial, reply)) {
      findings.push_back(*std::move(difference));
    } else if (trial.words[0] == "SET") {
      findings.push_back(judge_writes(reply));
    } else if ((trial.need == Need::index || trial.words[0] == "XRANGE") && reply.is_error() &&
               reply.text.starts_with("WRONGTYPE")) {
      const bool index = trial.need == Need::index;
      findings.push_back({Severity::warning, index ? "index" : "log",
                          "the key " + trial.touches + " is in use for something else: klock " +
                              (index ? "list" : "log") + " does not work",
                          "have the program that owns the key rename it, or choose another --prefix on all "
                          "hosts at once, which leaves the marks of --once behind"});
    }
  }
  // A lock needs either scripts and the commands of the queue, or else transactions.
  const bool have_scripts = !of(Need::scripts).any();
  of(have_scripts ? Need::lock : Need::scripts).add(of(Need::queue));
  if (have_scripts) of(Need::plain) = {};
  if (!have_scripts) {
    std::erase(of(Need::index).commands, "ZSCORE");
    std::erase(of(Need::index).unknown, "ZSCORE");
  }
  if (!of(Need::lock).any() && !of(Need::plain).any())
    findings.push_back({Severity::ok, "permissions", "all that locks need"});
  for (const auto& [need, severity, subject, consequence] : k_consequences)
    if (of(need).any())
      findings.push_back({severity, subject, describe(of(need)) + ": " + consequence,
                          remedy_for(of(need), hides_patterns(need, trials, replies))});
  return findings;
}

}  // namespace klock::redis
