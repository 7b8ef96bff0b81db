// SPDX-License-Identifier: MIT
#include "app/each/slots.hpp"

#include "app/run/survivors.hpp"
#include "holder/hold_label.hpp"
#include "jobs/batch_report.hpp"
#include "supervise/signal_permission.hpp"
#include "util/signal_set.hpp"
#include "util/text/unicode.hpp"
#include "util/text/url_secrets.hpp"

#include <cstring>

namespace klock {
namespace {

// An item on a dead mount must still get to its command, which --max-hold can stop.
constexpr Duration k_longest_look = std::chrono::seconds(5);

std::size_t size_as_argument(std::string_view word) {
  return word.size() + 1 + sizeof(char*);
}

std::size_t room_for_items(const Batch& batch) {
  constexpr std::size_t k_kernel_limit = std::size_t{6} << 20;
  constexpr std::size_t k_spare = 8192;  // for the program's path, an interpreter, and the shell of -c
  std::size_t used = k_spare + batch.request.shell_command.value_or("").size();
  for (const std::string& word : batch.request.command) used += size_as_argument(word);
  for (char** variable = environ; *variable != nullptr; ++variable) used += size_as_argument(*variable);
  const std::size_t limit = std::min(static_cast<std::size_t>(sysconf(_SC_ARG_MAX)), k_kernel_limit);
  return limit - std::min(limit, used);
}

Items items_of(const std::vector<HeldItem*>& held) {
  Items items;
  for (const HeldItem* const one : held) items.push_back(one->item);
  return items;
}

}  // namespace

Slots::Slots(const Call& call, HeldItems& held, std::size_t count,
             std::function<void(std::optional<Duration>)> on_free)
    : call_(call), held_(held), on_free_(std::move(on_free)), slots_(count), room_(room_for_items(batch_)) {
  for (std::size_t i = 0; i < count; ++i) slots_[i].command = call.guard.take_guard_of(i);
  const sigset_t child = only(SIGCHLD);
  child_signals_.reset(signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK));
  if (!may_signal_all() && !call.run.has_warned_of_program) next_unstoppable_check_ = BootClock::now();
}

std::function<bool(std::string_view)> Slots::room_for_arguments() const {
  return [this, used = std::size_t{0}](std::string_view item) mutable {
    used += size_as_argument(item) * batch_.line.uses_of_item();
    return used <= room_;
  };
}

void Slots::start(const Items& items) {
  Slot& slot = *std::ranges::find(slots_, Slot::Stage::free, &Slot::stage);
  slot.begun = BootClock::now();
  for (const std::string_view name : items) {
    HeldItem& item = held_[name];
    if (item.lease && !item.trouble.has_stop_request_or_loss()) {
      item.slot = static_cast<std::size_t>(&slot - slots_.data());
      slot.items.push_back(&item);
    } else if (item.lease) {
      held_.fail({&item}, describe_failed_command(batch_, settings_, name, item.trouble));
    } else if (batch_.request.changed) {
      end_for_file(item, *batch_.file_of(name), ItemEnd::changed);
    } else {
      held_.fail({&item}, describe_other_file());
    }
  }
  slot.items.empty() ? set_free(slot) : look(slot);
}

// A slot that has gone on meanwhile no longer awaits the findings.
void Slots::in_background(Slot& slot, Slot::Stage stage, Findings given, std::function<void(Findings&)> task,
                          void (Slots::*then)(Slot&, Findings&)) {
  slot.stage = stage;
  const auto findings = slot.awaited = std::make_shared<Findings>(std::move(given));
  call_.tasks.run([findings, task = std::move(task)] { task(*findings); },
                  [this, &slot, findings, then] {
                    if (slot.awaited == findings) (this->*then)(slot, *std::exchange(slot.awaited, {}));
                  });
}

void Slots::look(Slot& slot) {
  const Items items = items_of(slot.items);
  const auto task = [paths = std::vector<std::string>(items.begin(), items.end())](Findings& found) {
    for (const std::string& path : paths) found.files.push_back(current_file_state(path));
  };
  in_background(slot, Slot::Stage::looking, {}, task, &Slots::on_looked);
}

void Slots::on_looked(Slot& slot, Findings& found) {
  std::size_t i = 0;
  for (HeldItem* const item : std::exchange(slot.items, {})) {
    item->row->file = found.files[i++];
    item->earlier_disk_errors = call_.disks ? call_.disks->errors() : 0;
    if (const FileState* const listed = batch_.file_of(item->item);
        listed != nullptr && *listed != item->row->file)
      end_for_file(*item, item->row->file, ItemEnd::changed);
    else
      slot.items.push_back(item);
  }
  if (slot.items.empty()) return set_free(slot);
  const auto path = batch_.output_path_of(slot.items.front()->item);
  if (!path) return launch(slot);
  const auto task = [path](Findings& opened) {
    opened.output = OutputFile::open(*path);
    if (opened.output) opened.output->begin();
  };
  in_background(slot, Slot::Stage::opening, {}, task, &Slots::on_opened);
}

void Slots::on_opened(Slot& slot, Findings& found) {
  if (!found.output) return fail(slot, {found.output.error().what, "the command was not started"});
  slot.output = *std::move(found.output);
  launch(slot);
}

void Slots::launch(Slot& slot) {
  auto argv = batch_.command_of(items_of(slot.items));
  if (!argv) return fail(slot, {argv.error().what, argv.error().hint.text});
  CommandOptions options = call_.guard.options_for_slot(*slot.items.front()->slot);
  options.argv = *std::move(argv);
  if (options.argv.front() == program_.first) options.program = program_.second;
  if (const auto missing = find_command(options))
    return fail(slot, describe_missing_program(batch_, slot.items.front()->item, *missing));
  program_ = {options.argv.front(), options.program};
  if (const Status started = start_guarded(slot, std::move(options)); !started) {
    slot.command.reset();
    give_back(slot);
    call_.on_fatal_error(started.error());
  }
}

Status Slots::start_guarded(Slot& slot, CommandOptions options) {
  const pid_t earlier_guard = slot.command ? slot.command->guard() : 0;
  KLOCK_TRY(command, GuardedCommand::prepare(std::move(options), std::move(slot.command)));
  slot.command = std::move(command);
  if (slot.command->guard() != earlier_guard) slot.shown_variables.reset();
  const std::vector<std::string>& variables = slot.items.front()->variables;
  std::vector<std::string> ids{call_.run.plan.claims.front().token.id()};
  std::vector<int> descriptors = call_.descriptors;
  bool has_joined = call_.run.locks->lease().joined;
  call_.guard.table().has_succeeded.at(*slot.items.front()->slot) = false;
  for (const HeldItem* const item : slot.items) {
    ids.push_back(item->claim.token.id());
    descriptors.insert(descriptors.end(), item->descriptors.begin(), item->descriptors.end());
    has_joined |= item->lease->joined;
    item->row->slot = *item->slot;
    item->row->state = HoldRow::State::started;
  }
  show_variables_of_command(slot.shown_variables, slot.command->guard(), variables, ids);
  const Instant deadline = deadline_of(slot);
  if (has_joined) slot.command->bound_kill_after((deadline - BootClock::now()) / 3);
  KLOCK_CHECK(slot.command->start(variables, deadline, descriptors,
                                  batch_.request.output_dir ? slot.output.fd() : call_.run.output.fd()));
  slot.stage = Slot::Stage::running;
  slot.has_started = true;
  for (const HeldItem* const item : slot.items) call_.holds.note_start(item->id);
  return {};
}

Instant Slots::deadline_of(const Slot& slot) const {
  Instant deadline = call_.run.locks->first().lost && settings_.on_lost.value == OnLost::warn
                         ? k_never
                         : call_.run.locks->deadline();
  for (const HeldItem* const item : slot.items) deadline = std::min(deadline, item->lease->deadline);
  return deadline;
}

void Slots::add_descriptors(std::vector<pollfd>& fds) const {
  for (const Slot& slot : slots_) fds.push_back({slot.command ? slot.command->event_fd() : -1, POLLIN, 0});
  fds.push_back({child_signals_.get(), POLLIN, 0});
}

void Slots::serve(std::span<const pollfd> fds) {
  const Instant now = BootClock::now();
  for (std::size_t i = 0; i < slots_.size(); ++i) {
    Slot& slot = slots_[i];
    if (fds[i].revents != 0) on_guard_event(slot);
    if (slot.stage != Slot::Stage::looking || batch_.request.changed || now < slot.begun + k_longest_look)
      continue;
    slot.awaited.reset();
    Findings unknown{std::vector(slot.items.size(), FileState{ETIMEDOUT})};
    on_looked(slot, unknown);
  }
  if (signalfd_siginfo child{};
      fds.back().revents != 0 && read(child_signals_.get(), &child, sizeof child) > 0) {
    GuardedCommand::reap_orphans();
    next_resume_ = std::min(next_resume_, now + k_resume_guard);
  }
  if (now >= next_unstoppable_check_) check_for_unstoppable();
  if (now < next_resume_) return;
  next_resume_ = k_never;
  for (const Slot& slot : slots_)
    if (slot.command) slot.command->resume_guard();
}

Instant Slots::next_due() const {
  Instant due = std::min(next_resume_, next_unstoppable_check_);
  for (const Slot& slot : slots_)
    if (slot.stage == Slot::Stage::looking && !batch_.request.changed)
      due = std::min(due, slot.begun + k_longest_look);
  return due;
}

void Slots::check_for_unstoppable() {
  next_unstoppable_check_ = BootClock::now() + unstoppable_pauses_.next();
  for (const Slot& slot : slots_)
    if (const pid_t pid = slot.stage == Slot::Stage::running ? slot.command->find_unstoppable() : 0;
        pid != 0) {
      next_unstoppable_check_ = k_never;
      return tell(slot, warn_of_process(pid));
    }
}

void Slots::on_guard_event(Slot& slot) {
  if (slot.stage == Slot::Stage::running) {
    const auto on_refusal = [&](const SignalDenied& refusal) {
      slot.end.stop_refused |= refusal.of == SignalDenied::Of::stop;
      tell(slot, warn_of_denied_signal(refusal));
    };
    const auto event = slot.command->next_event(
        on_refusal, [this] { tell_of_suspension(call_.context, batch_.request.name, safe_until()); });
    if (event && (!*event || !slot.end.record_end(**event))) return;
    if (!event) slot.end.stopped = StopCause::guard_gone;
    // What the command has left behind becomes our children only when its guard is gone.
    if (!slot.command->is_guard_idle()) slot.command.reset();
    on_command_end(slot);
  } else {
    slot.command.reset();
  }
  if (!slot.command) GuardedCommand::reap_orphans();
}

void Slots::on_command_end(Slot& slot) {
  CommandOutcome& end = slot.end;
  const Instant now = BootClock::now();
  const Instant deadline = deadline_of(slot);
  const auto is_over = [&](const HeldItem* item) { return now >= item->lease->deadline; };
  const bool is_unwatched =
      settings_.on_lost.value == OnLost::warn && std::ranges::any_of(slot.items, is_over);
  if (end.stopped == StopCause::deadline && deadline == call_.run.locks->deadline())
    call_.holds.expire(k_hold_of_call);
  if ((end.stopped == StopCause::deadline || is_unwatched) && !end.has_stop_request_or_loss()) {
    slot.stage = Slot::Stage::expiring;
    return call_.holds.expire(slot.items.front()->id);
  }
  // A command that ends gracefully after a signal may have done only a part of its item.
  if ((end.passed_on != 0 || end.asked_to_end != 0) && end.stopped == StopCause::none)
    end.stopped = StopCause::forced;
  const bool has_succeeded = Work{end}.earns_mark();
  Findings findings{.output = std::move(slot.output)};
  std::vector<std::pair<std::size_t, std::string>> loaded;
  for (const HeldItem* const item : slot.items) {
    if (has_succeeded && item->row->file.is_regular) loaded.emplace_back(findings.files.size(), item->item);
    findings.files.push_back(item->row->file);
  }
  if (loaded.empty() && end.leftover == Leftover::none && !batch_.request.output_dir)
    return on_ended(slot, findings);
  const auto task = [loaded, end, &plan = call_.run.plan, since = slot.begun, longest = (deadline - now) / 2,
                     keeps_lines = !has_succeeded && records_output(settings_)](Findings& found) {
    if (end.leftover != Leftover::none) found.survivors = await_survivors(plan, end, since, longest);
    found.output->end();
    if (keeps_lines) found.last_lines = found.output->last_lines(k_output_lines, k_longest_output_line);
    for (const auto& [i, path] : loaded) found.files[i] = current_file_state(path);
  };
  in_background(slot, Slot::Stage::ending, std::move(findings), task, &Slots::on_ended);
}

void Slots::on_ended(Slot& slot, Findings& found) {
  const std::string_view first = slot.items.front()->item;
  if (found.survivors) tell(slot, *found.survivors);
  if (found.survivors) slot.end.survivor = found.survivors->what;
  if (!Work{slot.end}.earns_mark())
    return fail(slot, describe_failed_command(batch_, settings_, first, slot.end),
                has_url_secret(first) ? shortened(masked_urls(found.last_lines), k_longest_output)
                                      : found.last_lines);
  for (std::size_t i = 0; i < slot.items.size(); ++i) {
    HeldItem& item = *slot.items[i];
    if (batch_.may_mark(item.row->file, found.files[i]))
      held_.succeed(item, note_of_file(item.row->file, found.files[i]));
    else
      end_for_file(item, found.files[i], ItemEnd::rewritten);
  }
  set_free(slot);
}

// For --changed: ends an item whose `file` is not the version that the call has found at its start.
void Slots::end_for_file(HeldItem& item, const FileState& file, ItemEnd if_regular) {
  if (!file.is_missing() && !file.is_regular) return held_.fail({&item}, describe_unfit_file(file));
  held_.leave(item, file.is_regular ? if_regular : ItemEnd::missing);
}

void Slots::fail(Slot& slot, const FailureText& text, const std::string& output) {
  held_.fail(slot.items, text, slot.has_started ? &slot.end : nullptr, output);
  set_free(slot);
}

void Slots::give_back(Slot& slot) {
  for (HeldItem* const item : slot.items) {
    call_.on_end(item->item, {ItemEnd::untried});
    held_.give_back(*item);
  }
  set_free(slot);
}

void Slots::set_free(Slot& slot) {
  const auto took = slot.has_started ? std::optional(BootClock::now() - slot.begun) : std::nullopt;
  slot = {.command = std::move(slot.command), .shown_variables = std::move(slot.shown_variables)};
  on_free_(took);
}

void Slots::tell(const Slot& slot, const Warning& warning) const {
  call_.messages.tell(slot.items.front()->claim.lock.name, warning.what, warning.hint);
}

void Slots::on_trouble(const HeldItem& item) {
  if (!item.slot || !item.trouble.has_stop_request_or_loss()) return;
  Slot& slot = slots_.at(*item.slot);
  const bool is_first = !slot.end.has_stop_request_or_loss();
  if (is_first) slot.end.take_trouble(item.trouble);
  if (slot.stage == Slot::Stage::expiring) return on_command_end(slot);
  if (!slot.has_started) return fail(slot, describe_failed_command(batch_, settings_, item.item, slot.end));
  if (slot.stage != Slot::Stage::running) return;
  if (item.trouble.lost.empty())
    slot.command->stop(StopCause::forced);
  else if (settings_.on_lost.value == OnLost::stop)
    slot.command->stop(StopCause::lost);
  else if (is_first)
    tell(slot, warn_of_ignored_loss(item.trouble.lost));
}

void Slots::extend() {
  for (const Slot& slot : slots_)
    if (slot.stage == Slot::Stage::running) slot.command->extend(deadline_of(slot));
}

void Slots::forward(const signalfd_siginfo& signal, bool ends_call) {
  for (Slot& slot : slots_) {
    if (ends_call && slot.stage != Slot::Stage::free && !slot.has_started) give_back(slot);
    if (slot.stage != Slot::Stage::running) continue;
    // Even a command that has ended by now may have got the signal itself, as from the terminal.
    if (ends_call && slot.end.asked_to_end == 0) {
      slot.end.asked_to_end = static_cast<int>(signal.ssi_signo);
      for (const HeldItem* const item : slot.items) item->row->state = HoldRow::State::failed;
    }
    slot.command->forward(signal);
  }
}

void Slots::stop(StopCause cause) {
  for (Slot& slot : slots_)
    if (slot.stage == Slot::Stage::running)
      slot.command->stop(cause);
    else if (slot.stage != Slot::Stage::free && !slot.has_started)
      give_back(slot);
}

Instant Slots::safe_until() const {
  Instant first = call_.run.locks->deadline();
  for (const Slot& slot : slots_)
    if (slot.stage == Slot::Stage::running) first = std::min(first, slot.command->safe_until());
  return first;
}

}  // namespace klock
