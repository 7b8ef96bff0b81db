// SPDX-License-Identifier: MIT
#include "app/each/processes/workers.hpp"

#include "app/locking/lease_advice.hpp"
#include "app/run/supervisor.hpp"
#include "app/run/survivors.hpp"
#include "app/stop/unstoppable.hpp"
#include "holder/hold_label.hpp"
#include "jobs/batch_report.hpp"
#include "supervise/signal_permission.hpp"
#include "util/signal_set.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

#include <cstring>

namespace klock {
namespace {

constexpr std::size_t k_most_survivors = 300;  // bytes of their names in the log

Items items_of(const std::vector<HeldItem*>& held) {
  Items items;
  for (const HeldItem* const one : held) items.push_back(one->index);
  return items;
}

}  // namespace

Workers::Workers(Run& run, Invocation& invocation, Dispatcher& dispatcher, WorkerGuards& guards)
    : run_(run),
      invocation_(invocation),
      dispatcher_(dispatcher),
      guards_(guards),
      workers_(invocation.limits.parallel),
      room_(batch_) {
  for (std::size_t i = 0; i < workers_.size(); ++i) workers_[i].command = guards.take_first_of(i);
  const sigset_t child = only(SIGCHLD);
  child_signals_.reset(signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK));
  if (!may_signal_all() && !run.has_warned_of_program) next_unstoppable_check_ = BootClock::now();
}

std::function<bool(ItemIndex)> Workers::room_for_arguments() const {
  return room_;
}

void Workers::start(const Items& items) {
  Worker& worker = *std::ranges::find(workers_, Worker::Stage::free, &Worker::stage);
  worker.is_launching = true;
  for (const ItemIndex index : items) {
    HeldItem& item = held_[index];
    if (item.mismatch) {
      held_.fail({&item}, describe_mismatch(*item.mismatch));
    } else if (item.lease && !item.trouble.has_stop_request_or_loss()) {
      item.worker = static_cast<std::size_t>(&worker - workers_.data());
      worker.items.push_back(&item);
    } else if (item.lease) {
      held_.fail({&item}, describe_failed_command(batch_, settings_, index, item.trouble));
    } else {
      end_for_file(item, *batch_.file_of(index), ItemEnd::changed);
    }
  }
  worker.items.empty() ? set_free(worker) : look(worker);
}

void Workers::retry(ItemIndex item) {
  Worker& worker = workers_.at(*held_[item].worker);
  worker.is_launching = true;
  look(worker);
}

void Workers::give_up(ItemIndex item) {
  give_back(workers_.at(*held_[item].worker));
}

// A worker that has gone on meanwhile no longer awaits the findings.
void Workers::in_background(Worker& worker, Worker::Stage stage, Findings given,
                            std::function<void(Findings&)> task, void (Workers::*then)(Worker&, Findings&)) {
  worker.stage = stage;
  const auto findings = worker.awaited = std::make_shared<Findings>(std::move(given));
  invocation_.tasks.run([findings, task = std::move(task)] { task(*findings); },
                        [this, &worker, findings, then] {
                          if (worker.awaited == findings)
                            (this->*then)(worker, *std::exchange(worker.awaited, {}));
                        });
}

// Each attempt has a look of its own, as an upload may have been completed since the last one.
void Workers::look(Worker& worker) {
  worker.begun = BootClock::now();
  std::vector<std::string> paths;
  for (const HeldItem* const item : worker.items) paths.emplace_back(batch_.texts[item->index]);
  worker.look = std::make_shared<FileLook>(std::move(paths));
  const auto task = [look = worker.look, reads = batch_.compares_content()](Findings&) { look->run(reads); };
  in_background(worker, Worker::Stage::looking, {}, task, &Workers::on_looked);
}

// --changed cannot do without the file's version.
bool Workers::has_limited_look(const Worker& worker) const {
  return worker.look && !batch_.request.changed;
}

void Workers::on_looked(Worker& worker, Findings& found) {
  found.files = std::exchange(worker.look, {})->finish();
  const auto has_changed = [&](std::size_t i) {
    const FileState* const listed = batch_.file_of(worker.items[i]->index);
    return listed != nullptr && *listed != found.files[i];
  };
  // Leaving such an item would hide its failure, as after a command that moves broken files away.
  for (std::size_t i = 0; worker.attempts > 0 && i < worker.items.size(); ++i)
    if (has_changed(i)) return give_back(worker);
  std::vector<HeldItem*> unchanged;
  for (std::size_t i = 0; i < worker.items.size(); ++i) {
    HeldItem& item = *worker.items[i];
    item.row->file = found.files[i];
    item.earlier_disk_errors = invocation_.tasks.disk_errors();
    has_changed(i) ? end_for_file(item, found.files[i], ItemEnd::changed) : unchanged.push_back(&item);
  }
  worker.items = std::move(unchanged);
  if (worker.items.empty()) return set_free(worker);
  const auto path = batch_.output_path_of(worker.items.front()->index);
  if (!path) return launch(worker);
  const auto task = [path](Findings& opened) {
    opened.output = OutputFile::open(*path);
    if (opened.output) opened.output->begin();
  };
  in_background(worker, Worker::Stage::opening, {}, task, &Workers::on_opened);
}

void Workers::on_opened(Worker& worker, Findings& found) {
  if (!found.output) return fail(worker, {found.output.error().what, "the command was not started"});
  worker.output = *std::move(found.output);
  launch(worker);
}

void Workers::launch(Worker& worker) {
  auto argv = batch_.command_of(items_of(worker.items));
  if (!argv) return fail(worker, {argv.error().what, argv.error().hint.text});
  CommandOptions options = guards_.options_for(*worker.items.front()->worker);
  options.argv = *std::move(argv);
  if (options.argv.front() == program_.first) options.program = program_.second;
  if (const auto missing = find_command(options))
    return fail(worker, describe_missing_program(batch_, worker.items.front()->index, *missing));
  program_ = {options.argv.front(), options.program};
  if (const Status started = start_guarded(worker, std::move(options)); !started) {
    worker.command.reset();
    give_back(worker);
    dispatcher_.on_fatal_error(started.error());
  }
}

Status Workers::start_guarded(Worker& worker, CommandOptions options) {
  const pid_t earlier_guard = worker.command ? worker.command->guard() : 0;
  KLOCK_TRY(command, GuardedCommand::prepare(std::move(options), std::move(worker.command)));
  worker.command = std::move(command);
  if (worker.command->guard() != earlier_guard) worker.shown_variables.reset();
  std::vector<std::string> variables = worker.items.front()->variables;
  variables.push_back("KLOCK_ATTEMPT=" + std::to_string(worker.attempts + 1));
  std::vector<std::string> ids{run_.plan.claims.front().token.id()};
  std::vector<int> descriptors = descriptors_;
  bool has_joined = run_.locks->lease().joined;
  invocation_.table.has_succeeded.at(*worker.items.front()->worker) = false;
  for (const HeldItem* const item : worker.items) {
    ids.push_back(item->claim->token.id());
    descriptors.insert(descriptors.end(), item->descriptors.begin(), item->descriptors.end());
    has_joined |= item->lease->joined;
    item->row->worker = *item->worker;
    item->row->state = ItemState::running;
  }
  show_variables_of_command(worker.shown_variables, worker.command->guard(), variables, ids);
  const Instant deadline = deadline_of(worker);
  if (has_joined) worker.command->bound_kill_after((deadline - BootClock::now()) / 3);
  KLOCK_CHECK(worker.command->start(variables, deadline, descriptors,
                                    batch_.request.output_dir ? worker.output.fd() : run_.output.fd()));
  worker.stage = Worker::Stage::running;
  worker.end = {};
  worker.last_lines.clear();
  if (++worker.attempts > 1) return {};
  for (const HeldItem* const item : worker.items) invocation_.holds.note_start(item->id);
  return {};
}

Instant Workers::deadline_of(const Worker& worker) const {
  Instant deadline =
      run_.locks->first().lost && settings_.on_lost.value == OnLost::warn ? k_never : run_.locks->deadline();
  for (const HeldItem* const item : worker.items) deadline = std::min(deadline, item->deadline);
  return deadline;
}

void Workers::add_descriptors(std::vector<pollfd>& fds) const {
  for (const Worker& worker : workers_)
    fds.push_back({worker.command ? worker.command->event_fd() : -1, POLLIN, 0});
  fds.push_back({child_signals_.get(), POLLIN, 0});
}

void Workers::serve(std::span<const pollfd> fds) {
  const Instant now = BootClock::now();
  for (std::size_t i = 0; i < workers_.size(); ++i) {
    Worker& worker = workers_[i];
    if (fds[i].revents != 0) on_guard_event(worker);
    if (!has_limited_look(worker) || !worker.look->is_stuck(now)) continue;
    worker.awaited.reset();
    Findings so_far;
    on_looked(worker, so_far);
  }
  if (signalfd_siginfo child{};
      fds.back().revents != 0 && read(child_signals_.get(), &child, sizeof child) > 0) {
    GuardedCommand::reap_orphans();
    next_resume_ = std::min(next_resume_, now + k_resume_guard);
  }
  if (now >= next_unstoppable_check_) check_for_unstoppable();
  if (now < next_resume_) return;
  next_resume_ = k_never;
  for (const Worker& worker : workers_)
    if (worker.command) worker.command->resume_guard();
}

Instant Workers::next_due() const {
  Instant due = std::min(next_resume_, next_unstoppable_check_);
  for (const Worker& worker : workers_)
    if (has_limited_look(worker)) due = std::min(due, worker.look->next_check());
  return due;
}

void Workers::check_for_unstoppable() {
  next_unstoppable_check_ = BootClock::now() + unstoppable_pauses_.next();
  for (const Worker& worker : workers_)
    if (const pid_t pid = worker.stage == Worker::Stage::running ? worker.command->find_unstoppable() : 0;
        pid != 0) {
      next_unstoppable_check_ = k_never;
      return tell(worker, warn_of_process(pid));
    }
}

void Workers::on_guard_event(Worker& worker) {
  if (worker.stage == Worker::Stage::running) {
    const auto on_refusal = [&](const SignalDenied& refusal) {
      worker.end.stop_refused |= refusal.of == SignalDenied::Of::stop;
      tell(worker, warn_of_denied_signal(refusal));
    };
    const auto event = worker.command->next_event(
        on_refusal, [this] { tell_of_suspension(invocation_.context, batch_.request.name, safe_until()); });
    if (!event || *event) end_launch(worker, true);
    if (event && (!*event || !worker.end.record_end(**event))) return;
    if (!event) worker.end.stopped = StopCause::guard_gone;
    // What the command has left behind becomes our children only when its guard is gone.
    if (!worker.command->is_guard_idle()) worker.command.reset();
    on_command_end(worker);
  } else {
    worker.command.reset();
  }
  if (!worker.command) GuardedCommand::reap_orphans();
}

void Workers::end_launch(Worker& worker, bool has_started) {
  if (std::exchange(worker.is_launching, false)) dispatcher_.on_launch(has_started);
}

void Workers::on_command_end(Worker& worker) {
  CommandOutcome& end = worker.end;
  const Instant now = BootClock::now();
  const Instant deadline = deadline_of(worker);
  const auto is_over = [&](const HeldItem* item) { return now >= item->deadline; };
  const bool is_unwatched =
      settings_.on_lost.value == OnLost::warn && std::ranges::any_of(worker.items, is_over);
  if (end.stopped == StopCause::deadline && deadline == run_.locks->deadline())
    invocation_.holds.expire(k_hold_of_invocation);
  if ((end.stopped == StopCause::deadline || is_unwatched) && !end.has_stop_request_or_loss()) {
    worker.stage = Worker::Stage::expiring;
    return invocation_.holds.expire(worker.items.front()->id);
  }
  // A command that ends gracefully after a signal may have done only a part of its item.
  if ((end.passed_on != 0 || end.asked_to_end != 0) && end.stopped == StopCause::none)
    end.stopped = StopCause::forced;
  examine_end(worker, (deadline - now) / 2);
}

// The task gets copies, as a file system that hangs may keep it beyond the invocation's end.
void Workers::examine_end(Worker& worker, Duration time_for_survivors) {
  const CommandOutcome& end = worker.end;
  const bool has_succeeded = earns_mark(end);
  bool may_block = end.leftover != Leftover::none || batch_.request.output_dir;
  Findings findings{.output = std::move(worker.output)};
  std::vector<std::string> paths;
  for (std::size_t i = 0; has_succeeded && i < worker.items.size(); ++i) {
    const HeldItem& item = *worker.items[i];
    findings.files.push_back(item.row->file);
    paths.emplace_back(batch_.texts[item.index]);
    may_block |= item.row->file.is_regular;
  }
  auto task = [paths = std::move(paths), end, &plan = run_.plan, since = worker.begun, time_for_survivors,
               by = batch_.compares(),
               keeps_lines = !has_succeeded && records_output(settings_)](Findings& found) {
    if (end.leftover != Leftover::none)
      found.survivors = await_survivors(plan, end, since, time_for_survivors);
    found.output->end();
    if (keeps_lines) found.last_lines = found.output->last_lines(k_output_lines, k_longest_output_line);
    for (std::size_t i = 0; i < paths.size(); ++i)
      found.successes.push_back(judge_success(paths[i], found.files[i], by));
  };
  if (may_block)
    return in_background(worker, Worker::Stage::ending, std::move(findings), std::move(task),
                         &Workers::on_ended);
  task(findings);
  on_ended(worker, findings);
}

void Workers::on_ended(Worker& worker, Findings& found) {
  if (found.survivors) {
    tell(worker, *found.survivors);
    worker.end.survivor = found.survivors->what;
    // Whoever has asked the whole invocation to stop is to hear of them too.
    if (std::string& all = invocation_.end.survivor;
        invocation_.end.stop_request && all.size() < k_most_survivors)
      all += (all.empty() ? "" : "; ") + worker.end.survivor;
  }
  if (!earns_mark(worker.end)) return on_failure(worker, found.last_lines);
  for (std::size_t i = 0; i < worker.items.size(); ++i) {
    HeldItem& item = *worker.items[i];
    const ItemSuccess& success = found.successes[i];
    switch (success.earns) {
      case ItemSuccess::Earns::done:
        held_.succeed(item, worker.end, success.note);
        break;
      case ItemSuccess::Earns::failing_mark:
        held_.fail_with_mark(item, worker.end, success.note);
        break;
      case ItemSuccess::Earns::nothing:
        end_for_file(item, success.after, ItemEnd::rewritten);
    }
  }
  set_free(worker);
}

void Workers::on_failure(Worker& worker, const std::string& last_lines) {
  const ItemIndex first = worker.items.front()->index;
  worker.failure = describe_failed_command(batch_, settings_, first, worker.end);
  worker.last_lines =
      has_url_secret(batch_.texts[first]) ? shortened(masked_urls(last_lines), k_longest_output) : last_lines;
  if (may_be_retried(worker.end) && dispatcher_.plan_retry(first, worker.attempts, worker.failure.why))
    worker.stage = Worker::Stage::waiting;
  else
    fail(worker, worker.failure);
}

// For --changed: ends an item whose `file` is not the version that the invocation has found at its start.
void Workers::end_for_file(HeldItem& item, const FileState& file, ItemEnd if_regular) {
  if (!file.is_missing() && !file.is_regular) return held_.fail({&item}, describe_unfit_file(file));
  held_.leave(item, file.is_regular ? if_regular : ItemEnd::missing);
}

void Workers::fail(Worker& worker, const FailureText& text) {
  const bool has_started = worker.attempts > 0;
  held_.fail(worker.items,
             has_started && batch_.request.retries > 0 ? with_attempts(text, worker.attempts) : text,
             has_started ? &worker.end : nullptr, worker.last_lines);
  set_free(worker);
}

// Items that have had an attempt keep its failure.
void Workers::give_back(Worker& worker) {
  if (worker.attempts > 0) return fail(worker, worker.failure);
  for (HeldItem* const item : worker.items) {
    dispatcher_.on_end(item->index, {ItemEnd::untried});
    held_.give_back(*item);
  }
  set_free(worker);
}

void Workers::set_free(Worker& worker) {
  end_launch(worker, false);
  const auto took = worker.attempts > 0 ? std::optional(BootClock::now() - worker.begun) : std::nullopt;
  if (worker.look) worker.look->finish();
  worker = {.command = std::move(worker.command), .shown_variables = std::move(worker.shown_variables)};
  dispatcher_.on_command_end(took);
}

void Workers::tell(const Worker& worker, const Warning& warning) const {
  invocation_.messages.tell(worker.items.front()->claim->lock.name, warning.what, warning.hint);
}

void Workers::on_trouble(const HeldItem& item) {
  Worker& worker = workers_.at(*item.worker);
  const bool is_first = !worker.end.has_stop_request_or_loss();
  if (is_first) worker.end.take_trouble(item.trouble);
  if (worker.stage == Worker::Stage::expiring) return on_command_end(worker);
  if (worker.awaits_start())
    return fail(worker, describe_failed_command(batch_, settings_, item.index, worker.end));
  if (worker.stage != Worker::Stage::running) return;
  if (item.trouble.lost.empty())
    worker.command->stop(StopCause::forced);
  else if (settings_.on_lost.value == OnLost::stop)
    worker.command->stop(StopCause::lost);
  else if (is_first)
    tell(worker, warn_of_ignored_loss(item.trouble.lost));
}

void Workers::on_renewed() {
  for (const Worker& worker : workers_)
    if (worker.stage == Worker::Stage::running) worker.command->extend(deadline_of(worker));
}

void Workers::forward(const signalfd_siginfo& signal, bool ends_invocation) {
  for (Worker& worker : workers_) {
    if (ends_invocation && worker.awaits_start()) give_back(worker);
    if (worker.stage != Worker::Stage::running) continue;
    // Even a command that has ended by now may have got the signal itself, as from the terminal.
    if (ends_invocation && worker.end.asked_to_end == 0) {
      worker.end.asked_to_end = static_cast<int>(signal.ssi_signo);
      for (const HeldItem* const item : worker.items) item->row->state = ItemState::failed;
    }
    worker.command->forward(signal);
  }
}

void Workers::stop() {
  for (Worker& worker : workers_)
    if (worker.stage == Worker::Stage::running)
      worker.command->stop(StopCause::forced);
    else if (worker.awaits_start())
      give_back(worker);
}

Instant Workers::safe_until() const {
  Instant first = run_.locks->deadline();
  for (const Worker& worker : workers_)
    if (worker.stage == Worker::Stage::running) first = std::min(first, worker.command->safe_until());
  return first;
}

}  // namespace klock
