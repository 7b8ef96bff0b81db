// SPDX-License-Identifier: MIT
#include "config/sources.hpp"

#include "config/config_file.hpp"
#include "config/read_file.hpp"
#include "config/setting_table.hpp"
#include "util/account.hpp"
#include "util/environment.hpp"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>
#include <vector>

namespace klock {
namespace {

constexpr const char* k_system_file = "/etc/klock/klock.toml";

enum class Need { optional, required };

// Whether the file, or its directory, is a symbolic link that leads nowhere.
bool is_dangling(const std::string& path) {
  struct stat info {};
  for (const std::string& part : {path, path.substr(0, path.rfind('/'))})
    if (lstat(part.c_str(), &info) == 0) return S_ISLNK(info.st_mode) && stat(part.c_str(), &info) != 0;
  return false;
}

// A file that exists but cannot be read is an error, even if the file is optional. Going on without the file
// could silently select another store, and so give no exclusion at all.
Status add_file(const std::string& path, Origin origin, Need need, ErrorKind kind, const char* hint,
                RawValues& values) {
  const auto text = read_config_text(path);
  if (text) return add_config_file(*text, path, origin, values);
  const bool missing = text.error() == ENOENT || text.error() == ENOTDIR;
  if (missing && is_dangling(path))
    return failure(kind, "cannot read the configuration file " + path + ": a symbolic link leads nowhere",
                   "restore its target, or remove the link");
  if (missing && need == Need::optional) return {};
  return failure(kind_of_read_error(text.error(), kind),
                 "cannot read the configuration file " + path + ": " + std::strerror(text.error()), hint);
}

std::string user_file() {
  // The XDG specification says to ignore relative paths.
  if (const char* const xdg = variable_if_set("XDG_CONFIG_HOME"); xdg && *xdg == '/')
    return std::string(xdg) + "/klock/klock.toml";
  if (const char* const home = variable_if_set("HOME")) return std::string(home) + k_file_in_home;
  return {};
}

// Whether `path` begins with HOME, HOME belongs to another user, and we are denied access to `path`. That
// happens because setpriv, `sudo -E` and many supervisors change the user and leave HOME as it was.
bool is_in_others_home(const std::string& path) {
  const char* const home = variable_if_set("HOME");
  struct stat info {};
  return home != nullptr && path.starts_with(home) && geteuid() != 0 && stat(path.c_str(), &info) != 0 &&
         errno == EACCES && stat(home, &info) == 0 && info.st_uid != geteuid();
}

// Whether a sandbox hides the missing file `path`. ProtectHome=yes and InaccessiblePaths cover a directory
// with an empty one without any rights, in which root finds no file. ProtectHome=tmpfs uses a read-only
// tmpfs.
bool is_covered(std::string path) {
  struct stat info {};
  while (path.starts_with('/') && stat(path.c_str(), &info) != 0) path.resize(path.rfind('/'));
  if (!path.starts_with('/')) return false;
  struct statfs mount {};
  return (info.st_mode & ACCESSPERMS) == 0 ||
         ((path == "/home" || path == "/root") && statfs(path.c_str(), &mount) == 0 &&
          mount.f_type == TMPFS_MAGIC && (mount.f_flags & ST_RDONLY) != 0);
}

Status add_named_file(const Setting<std::string>& path, RawValues& values) {
  if (path.value.empty()) return failure(ErrorKind::usage, path.where + ": the file name is empty");
  if (path.origin == Origin::flag)
    return add_file(path.value, Origin::user_file, Need::required, ErrorKind::usage, "", values);
  KLOCK_CHECK(add_file(path.value, Origin::user_file, Need::required, ErrorKind::config, "check KLOCK_CONFIG",
                       values));
  // A nested klock inherits the variable, but the outer one has emptied the pipe.
  if (was_empty_pipe(path.value))
    return failure(ErrorKind::config, "KLOCK_CONFIG names an empty pipe",
                   "a pipe serves only one klock, so name a file");
  return {};
}

Status add_usual_files(RawValues& values) {
  constexpr const char* k_hint = "make it readable, or set KLOCK_CONFIG to use another file";
  KLOCK_CHECK(
      add_file(k_system_file, Origin::system_file, Need::optional, ErrorKind::config, k_hint, values));
  const std::string path = user_file();
  if (path.empty() || is_in_others_home(path)) return {};
  return add_file(path, Origin::user_file, Need::optional, ErrorKind::config, k_hint, values);
}

// Tells of a url or prefix that would be another if the files with `skipped` had been read. `cause` says why
// they were not, and `way_out` how to have them read.
std::optional<StoreDoubt> doubt_of_values(const RawValues& skipped, const RawValues& values,
                                          const std::string& cause, const std::string& way_out) {
  for (const std::string name : {"url", "prefix"}) {
    const auto theirs = skipped.find(name);
    if (theirs == skipped.end()) continue;
    const auto ours = values.find(name);
    const bool is_set = ours != values.end();
    const bool is_url = name == "url";
    if ((is_url ? with_usual_scheme(theirs->second.value) : theirs->second.value) ==
        (is_set ? ours->second.value : find_setting(name)->preset))
      continue;
    // The prefix in a file belongs to the store of that file.
    if (is_set && ours->second.origin != Origin::system_file) break;
    return StoreDoubt{config_file_of(theirs->second) + " sets the " + name + ", but is not read, as " + cause,
                      way_out + ", or pass --" + name, is_set ? Refusal::never : Refusal::unless_stated};
  }
  return std::nullopt;
}

std::optional<StoreDoubt> doubt_of_named_file(const std::string& path, const RawValues& values) {
  RawValues usual;
  if (path == "/dev/null" || (values.contains("url") && values.contains("prefix")) || !add_usual_files(usual))
    return std::nullopt;
  return doubt_of_values(usual, values, path + " replaces it", "copy that line there");
}

std::optional<StoreDoubt> doubt_of_home(const RawValues& values) {
  const std::string wanted = user_file();
  const std::string own = account_of(geteuid()).home + k_file_in_home;
  for (const std::string& path : {variable_text("HOME") + k_file_in_home, own}) {
    RawValues skipped;
    if (path == wanted || path == k_file_in_home ||
        !add_file(path, Origin::user_file, Need::optional, ErrorKind::config, "", skipped))
      continue;
    const std::string cause =
        wanted.empty() ? "HOME is not set" : "HOME or XDG_CONFIG_HOME leads to " + wanted;
    if (auto doubt = doubt_of_values(skipped, values, cause, "set HOME or KLOCK_CONFIG")) return doubt;
  }
  if (values.contains("url")) return std::nullopt;
  const auto out_of_reach = [](const std::string& path, Refusal refusal) {
    return StoreDoubt{"this user may not look for " + path + ", which may name a server", k_set_a_url,
                      refusal};
  };
  if (is_covered(k_system_file)) return out_of_reach(k_system_file, Refusal::unless_stated);
  if (access(wanted.c_str(), F_OK) == 0) return std::nullopt;
  if (is_dangling(wanted.substr(0, wanted.rfind("/klock/")) + '/'))
    return StoreDoubt{"a symbolic link on the way to " + wanted + " leads nowhere, so the store is this host",
                      "restore its target, or remove the link", Refusal::never};
  if ((own == wanted || wanted.empty()) && (is_in_others_home(own) || is_covered(own)))
    return out_of_reach(own, Refusal::never);
  return std::nullopt;
}

}  // namespace

Result<RawValues> collect_values(const RawValues& flags) {
  // Add the sources from highest to lowest priority: neither insert() nor merge() replaces an existing entry.
  RawValues values = flags;
  for (const Option* setting : setting_options())
    if (const char* const value = setting->variable ? variable_if_set(setting->variable) : nullptr)
      values.insert({std::string(setting->name), {value, Origin::environment, setting->variable}});
  RawValues of_files;
  const auto named = values.find("config");
  KLOCK_CHECK(named == values.end() ? add_usual_files(of_files) : add_named_file(named->second, of_files));
  values.merge(of_files);
  if (const auto url = values.find("url"); url != values.end())
    url->second.value = with_usual_scheme(std::move(url->second.value));
  // An empty value remembered with a hold means that the setting was unset when the hold was taken, so it
  // stays unset. The prefix is the exception, as an empty prefix is valid.
  std::erase_if(values, [](const auto& entry) {
    return entry.second.origin == Origin::hold && entry.second.value.empty() && entry.first != "prefix";
  });
  return values;
}

std::vector<std::string> config_paths(const RawValues& flags) {
  if (flags.contains("config")) return {flags.at("config").value};
  if (const char* const named = variable_if_set("KLOCK_CONFIG")) return {named};
  return usual_config_paths();
}

std::vector<std::string> usual_config_paths() {
  return {k_system_file, user_file()};
}

std::optional<StoreDoubt> doubt_of_skipped_files(const RawValues& values) {
  const auto named = values.find("config");
  return named != values.end() ? doubt_of_named_file(named->second.value, values) : doubt_of_home(values);
}

}  // namespace klock
