// SPDX-License-Identifier: MIT
#include "flock/deployment_link.hpp"

#include "flock/file_name.hpp"
#include "proc/process_kind.hpp"
#include "proc/procfs.hpp"
#include "util/environment.hpp"
#include "util/files/same_inode.hpp"
#include "util/text/split.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <array>

namespace klock {
namespace {

constexpr std::size_t k_shortest_commit_id = 7;
constexpr std::array k_link_names{"current", "latest", "live"};
constexpr std::array k_release_patterns{
    "*[0-9].[0-9]*", "v[0-9]*",      "r[0-9][0-9]*", "20[2-9][0-9]?[0-9]*",
    "build[-_]*",    "release[-_]*", "builds",       "releases",
    "versions",      "blue",         "green"};

// Whether `link` is a symbolic link to a directory above `real`, but below the link's own directory.
bool leads_down_to(const std::string& link, const std::string& real) {
  if (link_target(link).empty()) return false;
  const std::string target = real_path(link) + '/';
  return real.starts_with(target) && target.size() > link.rfind('/') + 1;
}

// Looks for a link such as `current` beside any directory of the path, and for a link `app` beside a
// directory such as `app-1.2` or `app_blue`.
bool has_link_beside(const std::string& real) {
  const std::size_t file = real.rfind('/');
  for (std::size_t at = real.find_first_of("/-_", 1); at < file; at = real.find_first_of("/-_", at + 1)) {
    const auto leads_down = [&](const char* name) {
      return leads_down_to(real.substr(0, at + 1) + name, real);
    };
    if (real[at] == '/' ? std::ranges::any_of(k_link_names, leads_down)
                        : leads_down_to(real.substr(0, at), real))
      return true;
  }
  return false;
}

// A disk such as `nvme0n1` or `12` has a number too, but keeps it.
bool is_release_name(const std::string& name) {
  const bool is_commit =
      name.size() >= k_shortest_commit_id && name.find_first_not_of("0123456789abcdef") == name.npos;
  return is_commit || std::ranges::any_of(k_release_patterns, [&](const char* pattern) {
           return fnmatch(pattern, name.c_str(), 0) == 0;
         });
}

// After `cd /srv/app/current`, only the shell's PWD still has the link.
std::string absolute_as_typed(const std::string& typed) {
  if (typed.starts_with('/')) return typed;
  const std::string directory = variable_text("PWD");
  return (is_same_inode(directory, ".") ? directory : real_path(".")) + '/' +
         typed.substr(typed.starts_with("./") ? 2 : 0);
}

// Whether the typed path has a link such as `current`, or a link that brings in the name of a release. The
// file's own name does not count, as in `python3` for `python3.11`, and neither does the link of a
// descriptor.
bool has_typed_link(const std::string& real, const std::string& typed) {
  if (typed.starts_with("/dev/") || typed.starts_with("/proc/")) return false;
  const auto directories_of = [](const std::string& path) {
    return split_at(path.substr(0, path.rfind('/')), '/');
  };
  const std::vector<std::string> given = directories_of(typed);
  const std::vector<std::string> found = directories_of(real);
  // A further link may lead out of the release again, as `current/tmp` does to `shared/tmp`.
  const auto is_lost = [&](const std::string& link) {
    return std::ranges::count(given, link) > std::ranges::count(found, link) &&
           real.starts_with(real_path(typed.substr(0, typed.rfind('/' + link + '/') + 1) + link) + '/');
  };
  const auto is_gained = [&](const std::string& name) {
    return is_release_name(name) && std::ranges::count(given, name) == 0;
  };
  return std::ranges::any_of(k_link_names, is_lost) || std::ranges::any_of(found, is_gained);
}

// A descriptor does not show by which path it was opened. A script reaches a file below its own directory, or
// below the working directory, most likely through that directory. Returns `real` if neither has a link.
std::string likely_path_of_descriptor(const std::string& real) {
  const std::vector<ProcessFacts> callers = ancestor_processes();
  const auto shell = std::ranges::find_if(callers, is_shell);
  const ShellCall call = shell != callers.end() ? call_of(*shell) : ShellCall();
  const std::string script = call.has('c') ? "" : call.operand;
  for (const std::string& directory : {script.substr(0, script.rfind('/') + 1), std::string("./")})
    if (const std::string start = real_path(directory + ".") + '/'; real.starts_with(start))
      if (std::string path = absolute_as_typed(directory + real.substr(start.size())); path != real)
        return path;
  return real;
}

}  // namespace

std::string path_with_links(const std::string& real, const std::string& typed) {
  return typed.empty() ? likely_path_of_descriptor(real) : absolute_as_typed(typed);
}

bool is_below_deployment_link(const std::string& real, const std::string& with_links) {
  return has_link_beside(real) || (with_links != real && has_typed_link(real, with_links));
}

}  // namespace klock
