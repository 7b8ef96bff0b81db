// SPDX-License-Identifier: MIT
#include "app/each/dispatcher.hpp"

#include "app/each/drain.hpp"
#include "app/each/item_marks.hpp"
#include "app/each/left_items.hpp"
#include "app/each/progress_line.hpp"
#include "app/each/slots.hpp"
#include "app/locking/lease_advice.hpp"
#include "app/locking/overdue.hpp"
#include "supervise/terminal.hpp"
#include "util/exit_status.hpp"
#include "util/files/descriptors.hpp"
#include "util/random.hpp"
#include "util/system_calls.hpp"

#include <sys/eventfd.h>
#include <sys/wait.h>

namespace klock {
namespace {

// After so many inspections that only find others at work, a call keeps to the budget of a waiter.
constexpr int k_eager_inspections = 8;

class Dispatcher {
 public:
  Dispatcher(Run& run, const Batch& batch, CallGuard& guard, CallState& state, TaskPool tasks)
      : run_(run), batch_(batch), guard_(guard), state_(state), tasks_(std::move(tasks)) {}

  Result<Dispatched> run() {
    if (!interrupted_) return system_failure("cannot prepare threads", errno);
    if (auto suspension = Suspension::open()) suspension_.emplace(*std::move(suspension));
    guard_.table().has_begun = true;
    if (const Status counted = run_.locks->set_command_started(true); !counted)
      tell_unwritten(context_, name_, counted.error().what);
    run_.locks->do_deferred_work();
    if (has_leases_) batch_.store_access.longest_request = renewal_interval(settings_.ttl.value);
    if (batch_.are_all_files_missing()) schedule_.inspect_all_items();
    KLOCK_CHECK(holds_.start(*lock_.hold, lock_.lease));
    follow_schedule();
    // Other calls may have done the rest while our last items ran.
    if (!is_raised(interrupt_)) {
      schedule_.recount_all();
      follow_schedule();
    }
    if (is_raised(interrupt_)) holds_.give_up();
    holds_.stop();
    take_hold_news();
    // A request that stays expires, and concerns no other call.
    if (left_.drained_by && !is_raised(interrupt_))
      static_cast<void>(context_.store->facets().markers->clear_marker(
          drain_request_.lock, drain_request_.key, context_.deadline()));
    ProgressLine::erase(context_.say, batch_.request);
    messages_.flush(true);
    const ExitResult result = conclude();
    end_.wait_status = result.die_of != 0 ? result.die_of : W_EXITCODE(result.status, 0);
    return Dispatched{std::move(end_), held_.lacks_marks()};
  }

 private:
  using Step = Schedule::Step;

  void follow_schedule() {
    for (;;) {
      schedule_.set_stalled(!messages_.empty());
      schedule_.limit_takes(holds_.request_size());
      const Step step = schedule_.next_step(BootClock::now());
      if (step.kind == Step::Kind::finish && held_.empty()) break;
      perform(step);
    }
    if (schedule_.has_read_marks()) state_.update(schedule_);
  }

  void perform(const Step& step) {
    switch (step.kind) {
      case Step::Kind::read_marks:
        return read_first_marks();
      case Step::Kind::inspect:
        return inspect();
      case Step::Kind::take:
        return take();
      case Step::Kind::start:
        return start();
      case Step::Kind::give_back:
        for (const std::string_view item : schedule_.give_back()) held_.give_back(held_[item]);
        return;
      case Step::Kind::flush:
        schedule_.begin_flush(BootClock::now());
        return held_.flush([this] { schedule_.on_flushed(BootClock::now()); });
      case Step::Kind::next_pass:
        return schedule_.next_pass(BootClock::now());
      case Step::Kind::recount:
        return recount();
      case Step::Kind::wait:
      case Step::Kind::finish:
        return wait(step.until);
    }
  }

  // Has another thread call `request`, and gives its result to `then`. The schedule awaits that.
  template <class Request, class Then>
  void ask(Request request, Then then) {
    const auto result = std::make_shared<std::optional<std::invoke_result_t<Request>>>();
    tasks_.run([result, request] { result->emplace(request()); }, [result, then] { then(**result); });
  }

  void read_first_marks() {
    const Items items = schedule_.begin_reading_marks();
    ask([this, items,
         extends = can_extend_] { return read_marks_at_start(batch_, context_, items, extends, interrupt_); },
        [this, items](Result<MarksAtStart>& found) {
          if (!found) return on_failed_request(found.error());
          on_store_works();
          for (std::size_t i = 0; i < items.size(); ++i) {
            is_list_known_ |= found->marks[i].name.has_value();
            if (found->marks[i].has_earlier_pause) earlier_paused_.insert(items[i].data());
          }
          if (!earlier_paused_.empty()) schedule_.inspect_all_items();
          if (!found->extended)
            call_.tell("the marks could not be extended: " + found->extended.error().what);
          can_extend_ &= found->extended.has_value();
          if (found->refused.error) left_.add_refused(*found->refused.error, found->refused.positions.size());
          schedule_.on_marks(done_flags(found->marks), BootClock::now(), found->refused.positions);
        });
  }

  void inspect() {
    const Instant now = BootClock::now();
    const Items items = schedule_.begin_inspection(now);
    const auto drain = now >= next_drain_read_ ? std::optional(drain_request_) : std::nullopt;
    const bool rests = idle_inspections_ >= k_eager_inspections;
    const auto request = [=, this]() -> Result<std::pair<Inspection, Instant>> {
      KLOCK_TRY(found, inspect_items(batch_, context_, items, interrupt_, drain));
      for (std::size_t i = 0; i < items.size(); ++i)
        if (found.states[i] == ItemState::pending && earlier_paused_.contains(items[i].data())) {
          KLOCK_TRY(marks, read_all_marks(batch_, context_, {items[i]}, interrupt_));
          if (marks.front().has_earlier_pause) found.states[i] = ItemState::paused;
        }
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

  // For any thread. Returns when the call may ask again, if it is to keep to the budget of a waiter.
  Instant rest() const {
    const StoreTurn turn(batch_.store_access, context_);
    return KeptConnection(*context_.store).rest(turn.deadline(), interrupt_);
  }

  void on_inspected(const Items& items, Inspection& found) {
    for (std::size_t i = 0; i < items.size(); ++i) {
      is_list_known_ |= found.marks[i].name || found.locks[i].occupancy != Occupancy::free;
      if (found.states[i] != ItemState::running) continue;
      // A run joins the hold of its caller.
      if (is_among(found.locks[i].holders, run_.plan.claims.front().ancestors))
        found.states[i] = ItemState::pending;
      else if (schedule_.waits_for_others() && settings_.overdue.value > Duration::zero() &&
               !overdue_.found() && overdue_.check(context_, found.locks[i], Mode::exclusive))
        schedule_.end_with_this_pass();
    }
    std::optional<Crowd> crowd;
    if (found.calls) {
      const auto rank =
          std::ranges::count_if(*found.calls, [&](const Holder& call) { return call.id < id_; });
      const bool is_seen = std::ranges::count(*found.calls, id_, &Holder::id) > 0;
      crowd = {found.calls->size() + (is_seen ? 0 : 1), static_cast<std::size_t>(rank)};
    }
    schedule_.on_states(found.states, crowd, BootClock::now());
    if (found.pause) left_.pause = found.pause;
    if (found.drained_by) left_.drained_by = found.drained_by;
    if (found.pause || found.drained_by) schedule_.halt();
    const bool is_idle =
        !schedule_.is_first_pass() && std::ranges::count(found.states, ItemState::pending) == 0;
    idle_inspections_ = is_idle ? idle_inspections_ + 1 : 0;
    if (is_idle) on_store_works();
  }

  void take() {
    const Items items = schedule_.begin_take(random_below, BootClock::now());
    const auto request = [this, planned = std::make_shared<ItemTake>(held_.plan_take(items))] {
      take_items(batch_, context_, holds_, *planned);
      return std::move(*planned);
    };
    ask(request, [this](ItemTake& taken) {
      if (!taken.status) std::ranges::fill(taken.ends, ItemEnd::untried);
      if (const auto refused = std::ranges::count(taken.ends, ItemEnd::refused); refused > 0)
        left_.add_refused(*taken.refusal, static_cast<std::size_t>(refused));
      schedule_.on_taken(taken.ends, BootClock::now());
      held_.add(taken);
      taken.status ? on_store_works() : on_error(taken.status.error());
    });
  }

  void start() {
    const Items items = schedule_.start(slots_.room_for_arguments());
    // The first line of progress must come before anything that the command writes.
    show_progress();
    has_started_ = true;
    slots_.start(items);
  }

  // The work does not depend on a recount, so a failure only delays the counts.
  void recount() {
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

  Instant show_progress() { return progress_.update(schedule_.counts(), schedule_.estimate()); }

  // The terminal sends a signal to the commands too, so we have to hear of it before we hear of their end.
  void wait(Instant until) {
    if (schedule_.has_read_marks()) state_.update(schedule_);
    if (has_started_ || !schedule_.is_first_pass()) until = std::min(until, show_progress());
    enum : std::size_t { signals, suspension, guard, holds, tasks, messages, slots };
    fds_ = {{run_.signals.fd(), POLLIN, 0},
            {suspension_ ? suspension_->fd() : -1, POLLIN, 0},
            {end_.stopped == StopCause::guard_gone ? -1 : run_.command->event_fd(), POLLIN, 0},
            {holds_.fd(), POLLIN, 0},
            {tasks_.fd(), POLLIN, 0},
            messages_.wanted()};
    slots_.add_descriptors(fds_);
    poll_or_exit(fds_, poll_timeout(std::min({until, slots_.next_due(), held_.give_up_if_due()})));
    take_signals();  // poll(2) may have looked at them before it found a command's end
    if (fds_[suspension].revents != 0) suspend();
    if (fds_[guard].revents != 0 && run_.command->next_event().value_or(std::nullopt))
      stop(StopCause::guard_gone);
    slots_.serve(std::span(fds_).subspan(slots));
    if (fds_[holds].revents != 0) take_hold_news();
    if (fds_[tasks].revents != 0) tasks_.finish_tasks();
    messages_.flush();
  }

  void take_signals() {
    bool has_ended = false;
    while (const auto signal = run_.signals.take()) {
      const int number = static_cast<int>(signal->ssi_signo);
      const bool ends_call = asks_batch_to_end(number, run_.plan.command.stop_signal);
      if (ends_call && end_.asked_to_end == 0) end_.asked_to_end = number;
      has_ended |= ends_call;
      slots_.forward(*signal, ends_call);
    }
    if (!has_ended) return;
    held_.on_signal();
    abort();
  }

  void suspend() {
    if (!lock_.lost) tell_of_suspension(context_, name_, slots_.safe_until());
    obey_pending(SIGTSTP);
  }

  void take_hold_news() {
    bool is_renewed = false;
    for (HoldNews& news : holds_.take_news()) {
      is_renewed |= std::holds_alternative<Confirmed>(news.event);
      if (news.id == k_hold_of_call)
        on_news_of_call(news);
      else if (const HeldItem* const item = held_.on_news(news))
        slots_.on_trouble(*item);
    }
    if (is_renewed) slots_.extend();
  }

  void on_news_of_call(const HoldNews& news) {
    const bool stops = settings_.on_lost.value == OnLost::stop;
    if (const auto* const confirmed = std::get_if<Confirmed>(&news.event)) {
      lock_.lease.deadline = confirmed->deadline;
      ++confirmations_;
    } else if (const auto* const asked = std::get_if<StopAsked>(&news.event)) {
      end_.record_stop_request(name_, asked->request);
      stop(StopCause::forced);
    } else if (const auto* const lost = std::get_if<Lost>(&news.event)) {
      const bool is_stopping = end_.stop_request && end_.lost.empty();
      const Warning warning = warn_of_ignored_loss(end_.record_loss(lock_, *lost));
      if (!stops && !is_stopping) return call_.tell(warning.what, warning.hint);
      held_.on_loss_of_call();
      stop(StopCause::lost);
    } else if (const auto* const trouble = std::get_if<Trouble>(&news.event)) {
      const Warning warning =
          warn_of_trouble(*trouble, stops ? describe_countdown("the command is stopped", slots_.safe_until())
                                          : "trying again");
      call_.tell(warning.what, warning.hint);
    } else {
      call_.tell(std::holds_alternative<Recovered>(news.event) ? k_recovered_text : k_reclaimed_text);
    }
  }

  void stop(StopCause cause) {
    if (end_.stopped == StopCause::none || cause == StopCause::guard_gone) end_.stopped = cause;
    slots_.stop(StopCause::forced);
    abort();
  }

  void abort() {
    schedule_.abort();
    eventfd_write(interrupted_.get(), 1);
  }

  void on_end(std::string_view item, const ItemResult& result) {
    schedule_.on_end(item, result.end, BootClock::now());
    left_.note_end(item, result.end);
    if (result.end != ItemEnd::failed) return;
    state_.add_failure(batch_, schedule_, store_, item, result);
    // Each further command would do its work, and then die of SIGPIPE.
    left_.lacks_reader |= !batch_.output_place() && has_no_reader(STDOUT_FILENO);
    if (left_.lacks_reader) schedule_.halt();
  }

  void on_failed_request(const Error& error) {
    schedule_.on_failed_request();
    if (!is_raised(interrupt_)) on_error(error);
  }

  // A refusal may be due to a password that is renewed late. It is not if the call's own lease is confirmed.
  void on_error(const Error& error) {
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
      call_.tell(error.what, "waiting for it");
  }

  void on_fatal_error(const Error& error) {
    if (!error_ || error.kind == ErrorKind::unmarked) error_ = error;
    abort();
  }

  void on_store_works() {
    outage_pauses_.restart();
    if (std::exchange(away_since_, std::nullopt) && settings_.if_unavailable.value == IfUnavailable::wait)
      call_.tell("the store is back");
  }

  int refuse_missing_files() const {
    const Error error{ErrorKind::no_file,
                      "no listed file exists, such as " + quoted_item(batch_.items.front()),
                      "with --changed, list each file by its path from the working directory"};
    state_.set_refusal(about(name_, error, {}));
    return context_.fail(name_, error);
  }

  ExitResult conclude() const {
    if (end_.asked_to_end != 0) return interruption(end_.asked_to_end);
    if (end_.stopped != StopCause::none) return interruption(SIGTERM);
    if (error_) return {context_.fail(name_, *error_)};
    const ItemCounts counts = schedule_.counts();
    if (left_.refusal) {
      left_.tell(batch_, context_, std::max(counts.left, left_.refused), schedule_.has_most_failures());
      if (counts.failed_here == 0) state_.drop_result();
      return {k_exit_refused};
    }
    if (batch_.are_all_files_missing() && !is_list_known_ && counts.done == 0 && !left_.pause &&
        !left_.drained_by)
      return {refuse_missing_files()};
    if (counts.left > 0 && overdue_.found()) return {overdue_.report(context_, batch_.request)};
    // -E 0 says that left items are no news. But work that was done and has no mark will be repeated.
    const bool tells = settings_.conflict_exit_code.value != k_exit_ok || context_.say.verbose() ||
                       schedule_.has_most_failures() || left_.lacks_reader || !left_.rewritten.empty();
    if (counts.left > 0 && tells) left_.tell(batch_, context_, counts.left, schedule_.has_most_failures());
    return {counts.failed_here > 0 ? k_exit_item_failed : counts.left > 0 ? k_exit_busy : k_exit_ok};
  }

  Run& run_;
  const Batch& batch_;
  CallGuard& guard_;
  CallState& state_;
  const Context& context_ = run_.context();
  const Settings& settings_ = context_.settings;
  const std::string& name_ = batch_.request.name;
  const std::string store_ = context_.store->describe();
  const bool has_leases_ = context_.store->capabilities().leases;
  HeldLock& lock_ = run_.locks->first();
  const std::string id_ = lock_.lease.joined ? lock_.lease.joined_id : run_.plan.claims.front().token.id();
  const MarkerName drain_request_ = drain_request(batch_.names.batch(), run_.plan.claims.front().token.id());
  const Fd interrupted_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  const Interrupt interrupt_{interrupted_.get()};  // is raised when the call is to end early

  Schedule schedule_{batch_.items, guard_.limits()};
  ProgressLine progress_{context_.say, batch_.request};
  PendingMessages messages_{context_, SIZE_MAX};  // no item starts while there are any
  TaskPool tasks_;
  PipelinedHolds holds_{context_, batch_.store_access, run_.command.get()};
  const Call call_{run_,
                   batch_,
                   context_,
                   guard_,
                   holds_,
                   tasks_,
                   messages_,
                   run_.locks->descriptors(),
                   settings_.sync.value ? std::make_shared<DiskFlush>(batch_.output_place()) : nullptr,
                   [this](std::string_view item) { schedule_.on_success(item, BootClock::now()); },
                   [this](std::string_view item, const ItemResult& result) { on_end(item, result); },
                   [this](std::string_view item) { schedule_.on_returned(item); },
                   [this](const Error& error) { on_fatal_error(error); }};
  HeldItems held_{call_};
  Slots slots_{call_, held_, guard_.limits().parallel, [this](auto took) { schedule_.on_command_end(took); }};
  std::optional<Suspension> suspension_;
  std::vector<pollfd> fds_;

  int idle_inspections_ = 0;
  Instant next_drain_read_{};
  Backoff drain_pauses_{std::chrono::seconds(1), std::chrono::seconds(30)};
  std::optional<Instant> away_since_;
  Backoff outage_pauses_ = k_outage_pauses;
  std::size_t confirmations_ = 0;  // of the call's lease, since the store has begun to refuse
  bool can_extend_ = true;
  bool has_started_ = false;
  bool is_list_known_ = false;            // an item had a mark, or was running
  std::set<const char*> earlier_paused_;  // the items with ItemMark::has_earlier_pause at the start

  // Why the call ends early, in the order of precedence.
  CommandOutcome end_;
  std::optional<Error> error_;
  Overdue overdue_;
  LeftItems left_;
};

}  // namespace

// The commands run under NAME, but the variables of a single hold are those of their item.
void begin_call(Run& run) {
  for (const std::string& variable : begin_work(run)) {
    const std::string name = variable.substr(0, variable.find('='));
    if (name == "KLOCK_HELD" || name == "KLOCK_PLACES")
      setenv(name.c_str(), variable.c_str() + name.size() + 1, 1);
    else
      unsetenv(name.c_str());
  }
  unsetenv("KLOCK_ITEM");
}

Result<Dispatched> dispatch_items(Run& run, const Batch& batch, CallGuard& guard, CallState& state) {
  KLOCK_TRY(tasks, TaskPool::open());
  return Dispatcher(run, batch, guard, state, std::move(tasks)).run();
}

}  // namespace klock
