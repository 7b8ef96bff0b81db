// SPDX-License-Identifier: MIT
// The byte stream to a server: its interface, and the implementation without TLS.
#pragma once

#include "net/fault.hpp"
#include "util/clock.hpp"
#include "util/fd.hpp"
#include "util/interrupt.hpp"

#include <cstddef>
#include <span>
#include <string_view>

namespace klock {

// Every call returns by its deadline, and at once when interrupted. A read() that timed out or was
// interrupted leaves the stream usable; any other fault makes it unusable. One thread at a time may use it.
// Closing sends nothing to the server, because a forked process may still use the stream.
class Stream {
 public:
  Stream() = default;
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;
  virtual ~Stream() = default;

  // Writes all of `bytes`. A hang-up is not a fault here: the server may have sent a reason, which the next
  // read() returns. Faults: interrupted, timeout, closed.
  virtual Io<void> write(std::string_view bytes, Instant deadline, Interrupt interrupt) = 0;

  // Reads at least one byte and returns the count. Faults: interrupted, timeout, closed; with TLS also tls
  // (with TLS 1.3, the server's rejection of our certificate shows only here).
  virtual Io<std::size_t> read(std::span<char> buffer, Instant deadline, Interrupt interrupt) = 0;
};

// An unencrypted stream over a connected non-blocking socket.
class SocketStream final : public Stream {
 public:
  explicit SocketStream(Fd socket) : socket_(std::move(socket)) {}
  Io<void> write(std::string_view bytes, Instant deadline, Interrupt interrupt) override;
  Io<std::size_t> read(std::span<char> buffer, Instant deadline, Interrupt interrupt) override;

 private:
  const Fd socket_;
};

}  // namespace klock
