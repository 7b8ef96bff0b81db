// SPDX-License-Identifier: MIT
#include "store/redis/facts/remedy.hpp"

namespace klock::redis {
namespace {

constexpr std::string_view k_grant = "ACL SETUSER USER ";

}  // namespace

std::string change_config(const ServerFacts& facts, const std::vector<ConfigChange>& changes) {
  // Replication carries neither settings nor users, and a replica may be the next master.
  const bool alone = facts.info_number("connected_slaves") == 0 && facts.mode() != "cluster";
  std::string text = alone ? "on the running server: " : "on each running server, replicas too: ";
  std::string options;
  bool starts_file = false;
  for (const auto& [name, value] : changes) {
    text.append("CONFIG SET ").append(name).append(" ").append(value).append("; ");
    options.append(" --").append(name).append(" ").append(value);
    starts_file |= name == "appendonly";
  }
  if (starts_file) text.append(k_await_rewrite).append("; only ");
  if (facts.info("config_file") == "")
    text += "then add" + options + " to its command line, as it has no file for CONFIG REWRITE";
  else
    text += "then CONFIG REWRITE, or edit its configuration file";
  if (starts_file) text += " (in any other order a restart empties the server)";
  if (facts.lacks("CONFIG")) text += "; in place of CONFIG use its new name, or the provider's console";
  return text;
}

std::string grant(std::string_view rights) {
  return std::string(k_grant).append(rights);
}

void complete_grants(std::vector<Finding>& findings, const std::string& user) {
  for (Finding& finding : findings) {
    const auto at = finding.remedy.text.find(k_grant);
    if (at == std::string::npos) continue;
    finding.remedy.text.replace(at, k_grant.size(), "ACL SETUSER " + (user.empty() ? "default" : user) + " ");
    finding.remedy.text +=
        "; then CONFIG REWRITE, or ACL SAVE if there is an aclfile; both on each server, replicas too";
  }
}

std::string acl_pattern(std::string_view start) {
  std::string pattern;
  for (const char c : start) {
    if (std::string_view("*?[]\\").find(c) != std::string_view::npos) pattern += '\\';
    pattern +=
        c == '"' || c == '\'' ? '?' : c;  // redis-cli and the configuration file would take it for a quote
  }
  return pattern + "*";
}

}  // namespace klock::redis
