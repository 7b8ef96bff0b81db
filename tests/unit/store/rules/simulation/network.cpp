// SPDX-License-Identifier: MIT
#include "unit/store/rules/simulation/network.hpp"

namespace klock::simulation {
namespace {

constexpr Duration k_least_latency = std::chrono::microseconds(20);
constexpr Duration k_longest_delay = std::chrono::seconds(3);

// One request. It outlives the call that has sent it.
struct Request {
  Process& sender;
  std::function<void(Request&)> serve;
  Instant answered = k_never;  // when the reply arrives
  Instant broken = k_never;    // when the sender finds its connection broken
  rules::Record record = {};
  bool has_won = false;
  std::uint64_t fence = 0;
};

// See Change::new_fence.
void raise_fence(rules::Change& change, rules::Time now) {
  const std::uint64_t planned = change.new_fence;
  if (planned == 0) return;
  change.new_fence = std::max(planned, static_cast<std::uint64_t>(now.count()));
  const auto raise = [&](std::uint64_t& fence) {
    if (fence == planned) fence = change.new_fence;
  };
  raise(change.header->fence);
  raise(change.header->restorable);
  for (rules::Entry& entry : change.put) raise(entry.fence);
  for (Event& event : change.events) raise(event.fence);
}

// Sends a message of `request`, and returns when it arrives.
Instant transmit(Network& network, Request& request) {
  Random& random = network.scheduler.random();
  const Instant usual = network.scheduler.now() + k_least_latency + random.up_to(network.latency);
  if (!random.one_in(network.fault_odds)) return usual;
  const Instant late = usual + random.up_to(k_longest_delay);
  request.sender.is_troubled = true;
  network.referee.on_fault(late);
  if (random.one_in(2)) request.broken = usual;
  return random.one_in(2) ? late : k_never;
}

void receive(Network& network, Request& request) {
  if (network.scheduler.now() < network.down_until) {
    request.sender.is_troubled = true;
    request.broken = network.scheduler.now();
  } else {
    request.serve(request);
    request.answered = transmit(network, request);
  }
  network.scheduler.wake(request.sender, std::min(request.answered, request.broken));
}

void notify(Network& network, const std::string& id) {
  Scheduler& scheduler = network.scheduler;
  if (scheduler.random().one_in(network.fault_odds)) return;
  scheduler.at(scheduler.now() + scheduler.random().up_to(network.latency), [&network, id] {
    if (network.listeners.contains(id)) network.listeners.at(id)();
  });
}

class Connection final : public rules::Backend {
 public:
  explicit Connection(Network& network)
      : network_(network), scheduler_(network.scheduler), process_(scheduler_.current()) {}
  ~Connection() override { Connection::disconnect(); }

  Result<rules::Record> read(const rules::Query& query, rules::Limits limits) override {
    const Instant sent = scheduler_.now();
    const rules::Time clock_when_sent = network_.store.now();
    KLOCK_TRY(
        request,
        send([&store = network_.store, query](Request& own) { own.record = store.read(query); }, limits));
    if (!has_answer(*request)) return failure(ErrorKind::unreachable, "broken");
    rules::Record& record = request->record;
    // The contract allows any reading of the clock during the call, also one from after the snapshot.
    record.now = scheduler_.random().pick({record.now, record.now, clock_when_sent, network_.store.now()});
    record.received = scheduler_.now();
    record.sent = network_.store.bug() == Bug::deadline_from_reply ? record.received : sent;
    process_.last_read = sent;
    if (rules::has_priority(record)) process_.first_yield = std::min(process_.first_yield, sent);
    return std::move(record);
  }

  Result<rules::WriteReply> write(const std::string& /*key*/, const rules::Record& read,
                                  const rules::Change& change, rules::Limits limits) override {
    auto serve = [&network = network_, version = read.version, sent = process_.last_read,
                  change = change](Request& own) mutable {
      raise_fence(change, network.store.now());
      own.fence = change.new_fence;
      own.has_won = network.store.write(version, change);
      if (!own.has_won) return;
      network.referee.on_written(change, sent);
      for (const std::string& id : change.wake) notify(network, id);
    };
    KLOCK_TRY(request, send(std::move(serve), limits));
    if (!has_answer(*request)) return rules::WriteReply{rules::Written::unknown};
    if (!request->has_won) process_.has_lost_race = true;
    return rules::WriteReply{request->has_won ? rules::Written::done : rules::Written::conflict,
                             request->fence};
  }

  Result<std::uint64_t> claim_priority(const std::string& /*key*/, rules::Time time,
                                       rules::Limits limits) override {
    KLOCK_TRY(request, send([&store = network_.store,
                             time](Request& own) { own.record.version = store.claim_priority(time); },
                            limits));
    return has_answer(*request) ? request->record.version : 0;
  }

  void listen_for(const std::string& id) override { listens_for_ = id; }
  bool can_listen() const override { return !network_.is_pooled; }
  bool is_listening() const override { return is_listening_; }

  Result<Wake> wait(Instant until, Interrupt interrupt) override {
    const Ready ready = scheduler_.wait(until, interrupt, [&] { return std::exchange(is_woken_, false); });
    return ready == Ready::descriptor ? Wake::changed
           : ready == Ready::timeout  ? Wake::timeout
                                      : Wake::interrupted;
  }

  void disconnect() override {
    if (std::exchange(is_listening_, false)) network_.listeners.erase(listens_for_);
    is_woken_ = false;
  }
  std::size_t kept_connections() const override { return 3; }
  bool is_crowded(rules::Limits /*limits*/) override { return network_.listeners.size() > 4; }
  bool is_crowded_by_holders(rules::Limits /*limits*/) override { return false; }  // there is one lock
  void finish(rules::Limits /*limits*/) override { disconnect(); }

 private:
  bool has_answer(const Request& request) const {
    return request.answered <= scheduler_.now() && request.answered < request.broken;
  }

  // Returns once the reply has come or the connection has broken.
  Result<std::shared_ptr<Request>> send(std::function<void(Request&)> serve, rules::Limits limits) {
    if (process_.is_dead) return failure(ErrorKind::system, "dead");
    const auto request = std::make_shared<Request>(Request{process_, std::move(serve)});
    if (const Instant arrival = transmit(network_, *request); arrival != k_never)
      scheduler_.at(arrival, [&network = network_, request] { receive(network, *request); });
    const Ready ready = scheduler_.wait(limits.deadline, limits.interrupt, [&] {
      const Instant end = std::min(request->answered, request->broken);
      if (end > scheduler_.now()) scheduler_.wake(process_, end);
      return end <= scheduler_.now();
    });
    if (ready == Ready::descriptor && has_answer(*request))
      start_listening();
    else
      disconnect();
    if (ready != Ready::descriptor) return failure(ErrorKind::unreachable, "no answer");
    return request;
  }

  void start_listening() {
    if (listens_for_.empty() || !can_listen() || std::exchange(is_listening_, true)) return;
    network_.listeners[listens_for_] = [this] {
      is_woken_ = true;
      scheduler_.wake(process_);
    };
  }

  Network& network_;
  Scheduler& scheduler_;
  Process& process_;
  std::string listens_for_;
  bool is_listening_ = false;
  bool is_woken_ = false;
};

}  // namespace

std::unique_ptr<rules::Backend> connect(Network& network) {
  return std::make_unique<Connection>(network);
}

}  // namespace klock::simulation
