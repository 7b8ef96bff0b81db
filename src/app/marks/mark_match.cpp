// SPDX-License-Identifier: MIT
#include "app/marks/mark_match.hpp"

#include "output/escape.hpp"
#include "util/files/base_name.hpp"
#include "util/text/digest.hpp"
#include "util/text/shell_word.hpp"

namespace klock {
namespace {

bool is_version_in_note(const MarkNote& note, const FileState& file) {
  return file.is_regular ? note.file.starts_with(file.version() + ' ')
                         : file.is_missing() && note.file.ends_with(" gone");
}

MarkMatch match_content(const MarkNote& note, const FileDetails& file) {
  using enum MarkMatch;
  const std::string_view size = std::string_view(note.file).substr(note.file.find(' ') + 1);
  if (!file.is_regular || size.empty()) return note.has_grown ? grown_file : done;
  if (size != std::to_string(file.size)) return note.has_grown ? grown_file : other_file;
  // A mark of 0.7.0 has only the size.
  if (note.mtime.empty() || note.mtime == file.mtime()) return done;
  const bool can_compare_all = file.size <= k_bytes_in_digest && !note.digest.empty();
  // A copy by tar has the time only in whole seconds.
  if (!can_compare_all && !note.mtime.starts_with(std::to_string(file.seconds) + '.')) return other_time;
  if (note.digest.empty()) return done;
  if (file.digest == FileDigest()) return needs_digest;
  return note.digest == file.digest.data() ? done : other_file;
}

}  // namespace

MarkMatch match_mark(const MarkNote& note, const WantedWork& wanted) {
  using enum MarkMatch;
  if (wanted.by == WantedWork::By::content) return match_content(note, wanted.file);
  if (wanted.by == WantedWork::By::version) return is_version_in_note(note, wanted.file) ? done : other_file;
  const bool are_both_jobs = !note.job.empty() && !wanted.job.empty();
  // A mark of 0.8.0 has no `argv`.
  const bool is_same_command = note.argv.empty() ? note.work == wanted.work : note.argv == wanted.argv;
  return are_both_jobs && note.job != wanted.job && !is_same_command ? other_job : done;
}

// Hosts may have a program in different directories. The digests are short, as the command may have a secret.
WantedWork work_of_run(const RunRequest& request, const std::string& job) {
  const std::string command = request.shell_command ? "-c " + *request.shell_command
                                                    : std::string(base_name(request.command.front()));
  std::string argv = command;
  for (std::size_t i = 1; i < request.command.size(); ++i) (argv += '\0') += request.command[i];
  const auto digest = [](const std::string& text) { return sha256_hex(text).substr(0, 8); };
  return {.job = job, .work = digest(command), .argv = digest(argv)};
}

Status check_mark_of_run(const Mark& mark, const WantedWork& wanted) {
  if (match_mark(mark.note, wanted) == MarkMatch::done) return {};
  return failure(
      ErrorKind::config,
      "the job " + escape_text(mark.note.job) + " has marked this key as done, with another command",
      "give each job of this lock a key of its own, as in --once " + shell_word(wanted.job + ':' + mark.key) +
          "; if only one of them is to run, give them the same --job");
}

// A command may move or delete its file.
ItemSuccess judge_success(std::string_view path, const FileDetails& before, WantedWork::By by) {
  using enum ItemSuccess::Earns;
  if (!before.is_regular) return {done};
  const FileDetails after = file_after_command(path, before, by == WantedWork::By::content);
  const bool is_rewritten = FileState(after) != before && !after.is_missing();
  if (by == WantedWork::By::version && is_rewritten) return {nothing, {}, after};
  return {after.has_grown ? failing_mark : done, note_of_file(before, after), after};
}

MarkNote note_of_file(const FileDetails& before, const FileDetails& after) {
  if (!before.is_regular) return {};
  const FileDetails& done = after.has_grown ? before : after;
  if (!done.is_regular) return {before.version() + (done.is_missing() ? " gone" : " ")};
  return {before.version() + ' ' + std::to_string(done.size), done.mtime(), done.digest.data(),
          after.has_grown};
}

}  // namespace klock
