// SPDX-License-Identifier: MIT
// The worker processes of a call of `klock each`, as their dispatcher sees them. A worker runs one item at a
// time, and keeps its connection from item to item.
#pragma once

#include "app/each/item_run.hpp"

namespace klock {

// The workers are in the dispatcher's process group, and so get the signals that klock passes on. If the
// dispatcher dies, they stop their items. For the main thread only.
class Workers {
 public:
  struct Listener {
    std::function<void()> on_attempted;  // the worker has got the item's lock, or has given up
    std::function<void(std::string_view item, const ItemResult&)> on_end;
  };

  Workers(const Batch& batch, const Context& context, const SignalReader& signals)
      : batch_(batch), context_(context), signals_(signals) {}
  // Blocks until all workers have exited.
  ~Workers();

  bool has_idle() const;
  // Forks an idle worker. Errors: system.
  Status add();
  // Precondition: has_idle().
  void start(std::string_view item);
  // Makes the workers stop their items as after a forced release.
  void stop() const;

  // Blocks until a worker has news, a signal is pending, or `until`. The item of a worker that has died ends
  // as failed, once its guard has stopped the command.
  void wait(Instant until, const Listener& listener);

 private:
  struct Worker {
    pid_t pid;
    Fd socket;
    std::string_view item = {};  // empty: idle
    bool is_attempting = false;
  };

  void receive(Worker& worker, const Listener& listener);

  const Batch& batch_;
  const Context& context_;
  const SignalReader& signals_;
  std::vector<Worker> workers_;
};

}  // namespace klock
