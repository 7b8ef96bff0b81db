// SPDX-License-Identifier: MIT
#include "app/each/dispatcher.hpp"

#include "app/each/earlier_marks.hpp"
#include "app/jobs/job_writer.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/nesting/self_deadlock.hpp"
#include "output/human_time.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/random.hpp"

#include <sys/eventfd.h>
#include <sys/wait.h>

namespace klock {
namespace {

// After so many inspections that only find others at work, an invocation keeps to the budget of a waiter.
constexpr int k_eager_inspections = 8;

}  // namespace

Status Dispatcher::begin(CommandRunner& commands) {
  commands_ = &commands;
  interrupted_.reset(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!interrupted_) return system_failure("cannot prepare threads", errno);
  interrupt_ = {interrupted_.get()};
  if (has_leases_) batch_.store_access.longest_request = renewal_interval(settings_.ttl.value);
  if (batch_.are_all_files_missing()) schedule_.inspect_all_items();
  return invocation_.holds.open(*lock_.hold, lock_.lease);
}

std::optional<Instant> Dispatcher::advance() {
  using enum Schedule::Step::Kind;
  for (;;) {
    schedule_.set_stalled(!invocation_.messages.empty());
    schedule_.note_locks(held_.size(), invocation_.holds.capacity());
    const Instant now = BootClock::now();
    const auto [step, until] = schedule_.next_step(now);
    if (step != wait && step != finish) {
      perform(step, now);
      continue;
    }
    if (schedule_.has_read_marks()) state_.update(schedule_);
    if (schedule_.has_read_marks() && schedule_.counts().done > 0) keep_witness();
    if (step == wait || !held_.empty() || is_keeping_witness_)
      return has_started_ || !schedule_.is_first_pass() ? std::min(until, show_progress()) : until;
    if (is_raised(interrupt_) || std::exchange(is_last_recount_, true)) return std::nullopt;
    schedule_.recount_all();  // other invocations may have done the rest while our last items ran
  }
}

void Dispatcher::finish() {
  invocation_.holds.stop(is_raised(interrupt_));
  take_hold_news();
  // A request that stays expires, and concerns no other invocation.
  if (left_.drained_by && !is_raised(interrupt_))
    static_cast<void>(context_.store->facets().marks->clear_mark(drain_request_.lock, drain_request_.key,
                                                                 context_.deadline()));
  ProgressLine::erase(context_.say, batch_.request);
  invocation_.messages.flush(true);
  const ExitResult result = conclude();
  end_.wait_status = result.die_of != 0 ? result.die_of : W_EXITCODE(result.status, 0);
}

void Dispatcher::perform(Schedule::Step::Kind step, Instant now) {
  using Kind = Schedule::Step::Kind;
  switch (step) {
    case Kind::read_marks:
      return read_first_marks();
    case Kind::inspect:
      return inspect();
    case Kind::take:
      return held_.take(schedule_.begin_take(random_below, now));
    case Kind::start:
      return start();
    case Kind::retry:
      return commands_->retry(schedule_.retry(now));
    case Kind::give_up:
      return commands_->give_up(schedule_.give_up());
    case Kind::give_back:
      for (const ItemIndex item : schedule_.give_back()) held_.give_back(held_[item]);
      return;
    case Kind::flush:
      schedule_.begin_flush(now);
      return held_.flush([this] { schedule_.on_flushed(BootClock::now()); });
    case Kind::next_pass:
      return schedule_.next_pass(now);
    case Kind::recount:
      return recount();
    case Kind::wait:
    case Kind::finish:
      return;
  }
}

// Has another thread call `request`, and gives its result to `then`. The schedule awaits that.
template <class Request, class Then>
void Dispatcher::ask(Request request, Then then) {
  const auto result = std::make_shared<std::optional<std::invoke_result_t<Request>>>();
  invocation_.tasks.run([result, request] { result->emplace(request()); },
                        [result, then] { then(**result); });
}

void Dispatcher::read_first_marks() {
  const std::vector<Items> parts = schedule_.begin_reading_marks();
  const auto read = [this, extends = can_extend_](const Items& items) {
    return read_marks_at_start(batch_, context_, items, extends, invocation_.host_marks, interrupt_);
  };
  ask([parts, read] { return for_each_part(parts, read); },
      [this, parts](const auto& found) {
        for (std::size_t i = 0; i < parts.size(); ++i)
          if (!on_first_marks(parts[i], found[i])) return;
      });
}

// Returns false if the schedule has not got the marks.
bool Dispatcher::on_first_marks(const Items& items, const Result<MarksAtStart>& found) {
  if (!found) {
    on_failed_request(found.error());
    return false;
  }
  if (!found->marked_on_host.empty()) {
    schedule_.on_failed_request();
    marked_on_host_ = found->marked_on_host;
    abort();
    return false;
  }
  on_store_works();
  for (std::size_t i = 0; i < items.size(); ++i) {
    is_list_known_ |= found->marks[i].name.has_value();
    if (found->marks[i].has_earlier_pause) earlier_paused_.insert(items[i]);
  }
  if (!earlier_paused_.empty()) schedule_.inspect_all_items();
  if (!found->extended && std::exchange(can_extend_, false))
    invocation_.tell("the marks could not be extended: " + found->extended.error().what);
  if (found->refused.error) left_.add_refused(*found->refused.error, found->refused.positions.size());
  schedule_.on_marks(done_flags(found->marks), BootClock::now(), found->refused.positions);
  return true;
}

// A batch cannot leave this to its end, as it may run for days, and its host may die.
void Dispatcher::keep_witness() {
  WitnessWriter* const witness = invocation_.witness;
  if (witness == nullptr || is_keeping_witness_) return;
  witness->note_marks(settings_.once_ttl.value, true);
  if (!witness->is_due()) return;
  is_keeping_witness_ = true;
  // An invocation that ends early has only a moment for it, as the store may be away.
  const auto task = [=, this,
                     longest = is_raised(interrupt_) ? JobWriter::k_brief : settings_.store_timeout.value] {
    std::optional<StoreTurn> turn(std::in_place, batch_.store_access, context_);
    witness->ask_server(context_, std::min(turn->deadline(), BootClock::now() + longest), {});
    turn.reset();
    witness->write_memo(context_);
  };
  invocation_.tasks.run(task, [this] { is_keeping_witness_ = false; });
}

void Dispatcher::inspect() {
  const Instant now = BootClock::now();
  const Items items = schedule_.begin_inspection(now);
  const auto drain = now >= next_drain_read_ ? std::optional(drain_request_) : std::nullopt;
  const bool rests = idle_inspections_ >= k_eager_inspections;
  const auto request = [=, this]() -> Result<std::pair<Inspection, Instant>> {
    KLOCK_TRY(found, inspect_items(batch_, context_, items, interrupt_, drain));
    KLOCK_CHECK(find_earlier_pauses(batch_, context_, items, earlier_paused_, interrupt_, found.states));
    return std::pair(std::move(found), rests ? rest() : Instant());
  };
  ask(request, [=, this](auto& found) {
    // A user's permissions may leave out the key of the request. The step then comes again, without that
    // key.
    if (!found && found.error().kind == ErrorKind::refused && drain) {
      next_drain_read_ = BootClock::now() + drain_pauses_.next();
      return schedule_.on_failed_request();
    }
    if (!found) return on_failed_request(found.error());
    on_inspected(items, found->first);
    if (idle_inspections_ > k_eager_inspections) schedule_.put_off_next_pass(found->second);
  });
}

// For any thread. Returns when the invocation may ask again, if it is to keep to the budget of a waiter.
Instant Dispatcher::rest() const {
  const StoreTurn turn(batch_.store_access, context_);
  return KeptConnection(*context_.store).rest(turn.deadline(), interrupt_);
}

void Dispatcher::on_inspected(const Items& items, Inspection& found) {
  for (std::size_t i = 0; i < found.states.size(); ++i) {
    is_list_known_ |= found.marks[i].name || found.locks[i].occupancy != Occupancy::free;
    if (found.states[i] != StoredState::running) continue;
    if (schedule_.is_running(items[i]))
      found.states[i] = found.locks[i].pause ? StoredState::paused : StoredState::running;
    else if (is_among(found.locks[i].holders, lock_.claim.ancestors))
      found.states[i] = StoredState::pending;  // a run joins the hold of its caller
    else if (schedule_.waits_for_others() && settings_.overdue.value > Duration::zero() &&
             !overdue_.found() && overdue_.check(context_, found.locks[i], Mode::exclusive))
      schedule_.end_with_this_pass();
  }
  std::optional<Crowd> crowd;
  if (found.invocations) {
    const auto rank =
        std::ranges::count_if(*found.invocations, [&](const Holder& one) { return one.id < id_; });
    const bool is_seen = std::ranges::count(*found.invocations, id_, &Holder::id) > 0;
    crowd = {found.invocations->size() + (is_seen ? 0 : 1), static_cast<std::size_t>(rank)};
  }
  schedule_.on_states(found.states, crowd, BootClock::now());
  if (found.pause) left_.pause = found.pause;
  if (found.drained_by) left_.drained_by = found.drained_by;
  if (found.pause || found.drained_by) schedule_.halt();
  if (schedule_.awaits_retries()) check_reader();
  const bool is_idle =
      !schedule_.is_first_pass() && std::ranges::count(found.states, StoredState::pending) == 0;
  idle_inspections_ = is_idle ? idle_inspections_ + 1 : 0;
  // A store that is full or read-only still answers an inspection.
  if (is_idle || !has_failed_take_) on_store_works();
}

void Dispatcher::on_taken(const ItemTake& take) {
  if (const auto refused = std::ranges::count(take.ends, ItemEnd::refused); refused > 0)
    left_.add_refused(*take.refusal, static_cast<std::size_t>(refused));
  schedule_.on_taken(take.ends, BootClock::now());
  has_failed_take_ = !take.status;
  take.status ? on_store_works() : on_error(take.status.error());
}

void Dispatcher::start() {
  const Items items = schedule_.start(commands_->room_for_arguments());
  // The first line of progress must come before anything that the command writes.
  show_progress();
  has_started_ = true;
  commands_->start(items);
}

// The work does not depend on a recount, so a failure only delays the counts.
void Dispatcher::recount() {
  const Items items = schedule_.begin_recount(BootClock::now());
  if (items.empty()) return schedule_.on_recount({}, BootClock::now());
  ask([this, items] { return read_new_marks(batch_, context_, items, interrupt_); },
      [this](const Result<ItemMarks>& marks) {
        if (marks && schedule_.is_recounting())
          return schedule_.on_recount(done_flags(*marks), BootClock::now());
        if (!marks && !is_raised(interrupt_))
          context_.explain(name_, "cannot update its counts: " + marks.error().what);
        schedule_.on_failed_request();
        schedule_.put_off_recount(BootClock::now());
      });
}

void Dispatcher::take_hold_news() {
  bool is_renewed = false;
  for (HoldNews& news : invocation_.holds.take_news()) {
    is_renewed |= std::holds_alternative<Confirmed>(news.event);
    if (news.id == k_hold_of_invocation)
      on_own_news(news);
    else if (const HeldItem* const item = held_.on_news(news))
      commands_->on_trouble(*item);
  }
  if (is_renewed) commands_->on_renewed();
}

void Dispatcher::on_own_news(const HoldNews& news) {
  const bool stops = settings_.on_lost.value == OnLost::stop;
  if (const auto* const confirmed = std::get_if<Confirmed>(&news.event)) {
    lock_.lease.deadline = confirmed->deadline;
    ++confirmations_;
  } else if (const auto* const asked = std::get_if<StopAsked>(&news.event)) {
    end_.record_stop_request(name_, asked->request);
    stop(StopCause::forced);
  } else if (const auto* const lost = std::get_if<Lost>(&news.event)) {
    const bool is_stopping = end_.stop_request && end_.lost.empty();
    lock_.lost = true;
    end_.record_loss(lock_.name, lock_.lease, *lost);
    const Warning warning = warn_of_ignored_loss(describe_loss(*lost));
    if (!stops && !is_stopping) return invocation_.tell(warning.what, warning.hint);
    held_.on_loss_of_invocation();
    stop(StopCause::lost);
  } else if (const auto* const trouble = std::get_if<Trouble>(&news.event)) {
    const Warning warning = warn_of_trouble(
        *trouble,
        stops ? describe_countdown("the command is stopped", commands_->safe_until()) : "trying again");
    invocation_.tell(warning.what, warning.hint);
  } else {
    invocation_.tell(std::holds_alternative<Recovered>(news.event) ? k_recovered_text : k_reclaimed_text);
  }
}

void Dispatcher::on_ending_signal(int signal) {
  if (end_.asked_to_end == 0) end_.asked_to_end = signal;
  invocation_.holds.on_signal();
  abort();
}

void Dispatcher::stop(StopCause cause) {
  if (end_.stopped == StopCause::none || cause == StopCause::guard_gone) end_.stopped = cause;
  commands_->stop();
  abort();
}

void Dispatcher::abort() {
  schedule_.abort();
  eventfd_write(interrupted_.get(), 1);
}

void Dispatcher::on_end(ItemIndex item, const ItemResult& result) {
  schedule_.on_end(item, result.end, BootClock::now());
  left_.note_end(item, result.end);
  if (result.end != ItemEnd::failed) return;
  state_.add_failure(batch_, schedule_, store_, item, result);
  check_reader();
}

// Each further command would do its work, and then die of SIGPIPE.
void Dispatcher::check_reader() {
  left_.lacks_reader |= !batch_.output_place() && has_no_reader(STDOUT_FILENO);
  if (left_.lacks_reader) schedule_.halt();
}

bool Dispatcher::plan_retry(ItemIndex item, std::size_t attempts, const std::string& why) {
  const auto wait = schedule_.plan_retry(item, attempts, random_below, BootClock::now());
  if (wait && context_.say.verbose())
    invocation_.tell(
        "attempt " + std::to_string(attempts) + " of " + batch_.quoted(item) + " has failed: " + why,
        "the next starts in " + human_duration(std::chrono::floor<Milliseconds>(*wait)));
  return wait.has_value();
}

void Dispatcher::on_failed_request(const Error& error) {
  schedule_.on_failed_request();
  if (!is_raised(interrupt_)) on_error(error);
}

// A refusal may be due to a password that is renewed late. It is not if the invocation's own lease is
// confirmed.
void Dispatcher::on_error(const Error& error) {
  const Instant now = BootClock::now();
  if (!away_since_ || error.kind != ErrorKind::refused) confirmations_ = 0;
  const Instant since = away_since_.value_or(now);
  const WaitPolicy policy = wait_policy(settings_, since);
  const Instant limit = std::max(since + policy.reconnect, policy.waits_for_store ? policy.limit : since);
  const bool may_pass =
      is_transient(error.kind) || (error.kind == ErrorKind::refused && has_leases_ && confirmations_ < 2);
  if (!may_pass || now >= limit) return on_fatal_error(error);
  schedule_.put_off_requests(std::min(now + outage_pauses_.next(), limit));
  if (!std::exchange(away_since_, since) && policy.waits_for_store)
    invocation_.tell(error.what, "waiting for it");
}

void Dispatcher::on_fatal_error(const Error& error) {
  if (!error_ || error.kind == ErrorKind::unmarked) error_ = error;
  abort();
}

void Dispatcher::on_store_works() {
  outage_pauses_.restart();
  if (std::exchange(away_since_, std::nullopt) && settings_.if_unavailable.value == IfUnavailable::wait)
    invocation_.tell("the store is back");
}

std::optional<ItemFindings> Dispatcher::find_refusal() const {
  if (!marked_on_host_.empty()) return ItemFindings{.marked_on_host = marked_on_host_};
  // Such items go to a worker too, but start no command.
  if (knows_no_file()) return ItemFindings{.knows_no_file = true};
  if (has_started_) return std::nullopt;
  if (error_)
    return is_refusal(error_->kind) ? std::optional(ItemFindings{.store_error = error_}) : std::nullopt;
  const ItemCounts counts = schedule_.counts();
  if (left_.refusal)
    return ItemFindings{.marked_elsewhere =
                            left_.describe(batch_, context_, std::max(counts.left, left_.refused), false)};
  return std::nullopt;
}

bool Dispatcher::knows_no_file() const {
  const bool has_ended_early = error_ || left_.refusal || left_.pause || left_.drained_by;
  return batch_.are_all_files_missing() && !is_list_known_ && schedule_.counts().done == 0 &&
         !has_ended_early;
}

ExitResult Dispatcher::conclude() const {
  if (end_.asked_to_end != 0) return interruption(end_.asked_to_end);
  if (end_.stopped != StopCause::none) return interruption(SIGTERM);
  if (auto findings = find_refusal()) {
    state_.set_findings(*std::move(findings));
    return {k_exit_refused};
  }
  if (error_) return {context_.fail(name_, *error_)};
  const ItemCounts counts = schedule_.counts();
  if (left_.refusal) {
    left_.tell(batch_, context_, std::max(counts.left, left_.refused), schedule_.has_most_failures());
    if (counts.failed_here == 0) state_.drop_result();
    return {k_exit_refused};
  }
  if (counts.left > 0 && overdue_.found()) return {overdue_.report(context_, batch_.request)};
  // -E 0 says that left items are no news. But work that was done and has no mark will be repeated.
  const bool tells = settings_.conflict_exit_code.value != k_exit_ok || context_.say.verbose() ||
                     schedule_.has_most_failures() || left_.lacks_reader || !left_.rewritten.empty();
  if (counts.left > 0 && tells) left_.tell(batch_, context_, counts.left, schedule_.has_most_failures());
  if (counts.failed_here > 0) return {k_exit_item_failed};
  return {counts.left > 0 ? k_exit_busy : k_exit_ok};
}

}  // namespace klock
