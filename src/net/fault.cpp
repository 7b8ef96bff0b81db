// SPDX-License-Identifier: MIT
#include "net/fault.hpp"

namespace klock {

Unexpected<Fault> interrupted_fault() {
  return fault(Cause::interrupted, ErrorKind::unreachable, "interrupted");
}

Unexpected<Fault> timeout_fault() {
  return fault(Cause::timeout, ErrorKind::unreachable, "the server did not answer in time",
               "is it stopped, overloaded, or behind a firewall?");
}

Unexpected<Fault> closed_fault() {
  return fault(Cause::closed, ErrorKind::unreachable, "the server closed the connection",
               "is it restarting, or did a proxy hang up?");
}

}  // namespace klock
