// SPDX-License-Identifier: MIT
#include "store/local/host/visit.hpp"

#include "util/clock.hpp"
#include "util/files/piped_child.hpp"
#include "util/system_calls.hpp"
#include "util/text/split.hpp"

#include <fcntl.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <map>
#include <sstream>

namespace klock {
namespace {

constexpr Duration k_time_for_one_reader = std::chrono::milliseconds(250);
constexpr std::size_t k_most_answer_bytes = std::size_t{16} << 20;
constexpr std::size_t k_most_visitors = 128;

using Directories = std::span<const Announcement>;

// The real and the saved user stay root. So the user can neither stop this process nor trace it.
bool act_as(uid_t uid, gid_t gid) {
  if (getuid() != 0) return true;
  return seteuid(0) == 0 &&
         (uid == 0 || (setgroups(0, nullptr) == 0 && setegid(gid) == 0 && seteuid(uid) == 0));
}

// The user's permissions come first, as root may have none on NFS. Root's are for a directory such as
// /var/lib/private, and never follow a link.
Fd open_component(const Announcement& directory, const Fd& parent, const std::string& name) {
  constexpr int k_flags = O_PATH | O_DIRECTORY | O_CLOEXEC;
  Fd next(openat(parent.get(), name.c_str(), k_flags));
  if (next || errno != EACCES || getuid() != 0 || !act_as(0, 0)) return next;
  next.reset(openat(parent.get(), name.c_str(), k_flags | O_NOFOLLOW));
  const int code = errno;
  if (!act_as(directory.uid, directory.gid)) _exit(1);
  errno = code;
  return next;
}

// Since version 257, systemd gives the directory of a service with DynamicUser= to nobody, and maps it to the
// service's user inside the sandbox. Only systemd can make such users, and such directories.
bool may_be_mapped(const Announcement& directory, const Fd& place) {
  constexpr uid_t k_first_dynamic_user = 61184, k_last_dynamic_user = 65519;
  std::array<char, PATH_MAX> path{};
  return directory.uid >= k_first_dynamic_user && directory.uid <= k_last_dynamic_user && act_as(0, 0) &&
         fchdir(place.get()) == 0 && getcwd(path.data(), path.size()) != nullptr &&
         std::string_view(path.data()).starts_with("/var/lib/private/");
}

Status enter_directory(const Announcement& directory) {
  if (!act_as(directory.uid, directory.gid)) return system_failure("cannot be read as its user", errno);
  Fd place(open("/", O_PATH | O_DIRECTORY | O_CLOEXEC));
  for (const std::string& name : split_at(directory.path, '/'))
    if (place && !name.empty()) place = open_component(directory, place, name);
  if (!place && (errno == ENOENT || errno == ENOTDIR)) return failure(ErrorKind::no_file, "is gone");
  if (!place && errno == EACCES) return failure(ErrorKind::no_file, "is out of reach");
  struct stat info {};
  if (!place || fstat(place.get(), &info) != 0) return system_failure("cannot be opened", errno);
  const bool is_mapped = info.st_uid == k_nobody && may_be_mapped(directory, place);
  if (info.st_uid != directory.uid && !is_mapped)
    return failure(ErrorKind::no_file, "belongs to another user");
  if ((is_mapped && !act_as(k_nobody, k_nobody)) || fchdir(place.get()) != 0)
    return system_failure("cannot be opened", errno);
  return {};
}

nlohmann::json answer_for(const Announcement& directory, const Visitor<nlohmann::json>& visitor) {
  if (const Status entered = enter_directory(directory); !entered)
    return {{"error", entered.error().what}, {"is_gone", entered.error().kind == ErrorKind::no_file}};
  Result<nlohmann::json> result = visitor(StateDirectory::of_one_user("."));
  if (!result) return {{"error", "cannot be used: " + result.error().what}, {"is_gone", false}};
  return {{"found", *std::move(result)}};
}

// Only our own code has written the bytes, as the user cannot trace a visitor. But the last answer may be
// cut.
VisitResults<nlohmann::json> results_in_answers(const std::string& bytes) {
  VisitResults<nlohmann::json> results;
  for (std::istringstream stream(bytes);;) {
    nlohmann::json answer = nlohmann::json::from_cbor(stream, false, false);
    if (answer.is_discarded()) return results;
    if (answer.contains("found"))
      results.emplace_back(std::in_place, std::move(answer["found"]));
    else
      results.emplace_back(failure(answer["is_gone"] == true ? ErrorKind::no_file : ErrorKind::system,
                                   answer["error"].get<std::string>()));
  }
}

// A process that visits some directories in turn.
struct VisitingChild {
  uid_t uid;                               // of its first directory
  std::optional<PipedChild> process = {};  // nullopt: it could not be started
  std::string bytes = {};                  // of its answers
  std::string fault = "does not answer within two seconds";
  bool has_ended = false;

  int pipe() const { return process ? process->pipe() : -1; }
};

VisitingChild start_visits(Directories directories, const Visitor<nlohmann::json>& visitor) {
  const uid_t uid = directories.front().uid;
  auto process = PipedChild::fork([&](int pipe) {
    for (const Announcement& directory : directories) {
      const std::vector<std::uint8_t> answer = nlohmann::json::to_cbor(answer_for(directory, visitor));
      if (write(pipe, answer.data(), answer.size()) != std::ssize(answer)) break;
    }
    return 0;
  });
  if (process) return {uid, *std::move(process)};
  return {.uid = uid, .fault = system_failure("cannot be read by a new process", process.error()).error.what};
}

// Reads until all children have ended or `time` is over, and then kills the rest. `sizes` counts the bytes of
// each user, so that one user cannot crowd out the others.
void collect_answers(std::vector<VisitingChild>& children, Duration time,
                     std::map<uid_t, std::size_t>& sizes) {
  for (const Instant limit = BootClock::now() + time;;) {
    std::vector<pollfd> pipes;
    for (const VisitingChild& child : children) pipes.push_back({child.pipe(), POLLIN, 0});
    if (std::ranges::all_of(pipes, [](const pollfd& pipe) { return pipe.fd < 0; })) break;
    if (poll_or_exit(pipes, poll_timeout(limit)) == 0 && BootClock::now() >= limit) break;
    for (std::size_t i = 0; i < pipes.size(); ++i) {
      if (pipes[i].revents == 0) continue;
      VisitingChild& child = children[i];
      const std::string block = child.process->read_some();
      child.has_ended = block.empty();
      if (child.has_ended || (sizes[child.uid] += block.size()) > k_most_answer_bytes) {
        child.fault = child.has_ended ? "cannot be read: the process for that has died" : "has too much data";
        if (!child.has_ended) child.process->kill();
      } else {
        child.bytes += block;
      }
    }
  }
  for (VisitingChild& child : children) {
    if (child.has_ended)
      child.process->wait();
    else if (child.process)
      child.process->kill();
  }
}

VisitResults<nlohmann::json> visit_in_parallel(Directories directories,
                                               const Visitor<nlohmann::json>& visitor) {
  VisitResults<nlohmann::json> results;
  for (std::map<uid_t, std::size_t> sizes; results.size() < directories.size();) {
    std::vector<VisitingChild> children;
    for (std::size_t i = results.size(); i < directories.size() && children.size() < k_most_visitors; ++i)
      children.push_back(start_visits(directories.subspan(i, 1), visitor));
    collect_answers(children, k_time_to_answer, sizes);
    for (const VisitingChild& child : children) {
      VisitResults<nlohmann::json> found = results_in_answers(child.bytes);
      results.push_back(found.empty() ? failure(ErrorKind::system, child.fault) : std::move(found.front()));
    }
  }
  return results;
}

VisitResults<nlohmann::json> visit_in_turn(Directories directories, const Visitor<nlohmann::json>& visitor,
                                           Duration time) {
  std::vector<VisitingChild> reader;
  reader.push_back(start_visits(directories, visitor));
  std::map<uid_t, std::size_t> sizes;
  collect_answers(reader, time, sizes);
  return results_in_answers(reader.front().bytes);
}

}  // namespace

VisitResults<bool> visit_each(Directories directories, const Visitor<bool>& visitor) {
  return typed<bool>(visit_in_parallel(directories, untyped(visitor)));
}

VisitResults<bool> read_in_turn(Directories directories, const Visitor<bool>& visitor, Duration time) {
  return typed<bool>(visit_in_turn(directories, untyped(visitor), time));
}

// One process reads as many as it can. Each of the rest gets its own, so that their waits overlap.
VisitResults<nlohmann::json> read_each_untyped(Directories directories,
                                               const Visitor<nlohmann::json>& visitor) {
  VisitResults<nlohmann::json> results;
  if (directories.size() > 1) results = visit_in_turn(directories, visitor, k_time_for_one_reader);
  std::ranges::move(visit_in_parallel(directories.subspan(results.size()), visitor),
                    std::back_inserter(results));
  return results;
}

}  // namespace klock
