// SPDX-License-Identifier: MIT
#include "flock/file_name.hpp"

#include "util/text/digest.hpp"
#include "util/text/percent.hpp"

#include <unistd.h>

#include <cstdlib>
#include <functional>
#include <memory>

namespace klock {
namespace {

constexpr std::string_view k_key_space = "flock:";
constexpr std::size_t k_longest_flock_name = 200;  // the limit for every lock name
// A name above that limit is shortened to this many bytes of each end, with a digest of the path between.
constexpr std::size_t k_kept_end = 80;

// All bytes outside ASCII are escaped, because lock names that look alike are normalized to one lock, whereas
// paths that look alike are two files.
bool needs_escape(char c) {
  return c <= ' ' || c > '~' || std::string_view("%:{}").find(c) != std::string_view::npos;
}

}  // namespace

std::string real_path(const std::string& path) {
  std::string rest;
  for (std::string known = path;;) {
    // Unlike realpath(3), getcwd(3) has no limit of length.
    const std::unique_ptr<char, decltype(&std::free)> resolved(
        known == "." ? getcwd(nullptr, 0) : realpath(known.c_str(), nullptr), &std::free);
    if (resolved)
      return resolved.get() == std::string_view("/") && !rest.empty() ? rest : resolved.get() + rest;
    if (known == "." || known == "/") return path;
    const std::size_t slash = known.rfind('/');
    if (const std::string last = known.substr(slash + 1); !last.empty() && last != ".")
      rest.insert(0, "/" + last);
    known = slash == known.npos ? "." : known.substr(0, slash == 0 ? 1 : slash);
  }
}

std::string flock_name(std::string_view path) {
  std::string name = std::string(k_key_space) + percent_encode(path, std::not_fn(needs_escape));
  if (name.size() <= k_longest_flock_name) return name;
  return name.substr(0, k_kept_end) + ":" + sha256_hex(path).substr(0, 32) + ":" +
         name.substr(name.size() - k_kept_end);
}

std::optional<std::string> flock_path(std::string_view name) {
  if (!name.starts_with(k_key_space)) return std::nullopt;
  auto path = percent_decode(name.substr(k_key_space.size()));
  if (!path || !path->starts_with('/') || flock_name(*path) != name) return std::nullopt;
  return path;
}

}  // namespace klock
