// SPDX-License-Identifier: MIT
#include "util/text/digest.hpp"

#include <sha1.h>
#include <sha2.h>

#include <array>
#include <cstdint>

namespace klock {

std::string sha1_hex(std::string_view text) {
  std::array<char, SHA1_DIGEST_STRING_LENGTH> digest{};
  SHA1Data(reinterpret_cast<const std::uint8_t*>(text.data()), text.size(), digest.data());
  return digest.data();
}

std::string sha256_hex(std::string_view text) {
  std::array<char, SHA256_DIGEST_STRING_LENGTH> digest{};
  SHA256Data(reinterpret_cast<const std::uint8_t*>(text.data()), text.size(), digest.data());
  return digest.data();
}

std::string fnv_pair_hex(std::string_view text) {
  constexpr std::string_view k_digits = "0123456789ABCDEF";
  std::string digest;
  for (std::uint64_t sum : {std::uint64_t{0xcbf29ce484222325}, std::uint64_t{0x9ae16a3b2f90404f}}) {
    for (const char c : text) sum = (sum ^ static_cast<unsigned char>(c)) * 0x100000001b3;
    for (int shift = 60; shift >= 0; shift -= 4) digest += k_digits[(sum >> shift) & 15];
  }
  return digest;
}

}  // namespace klock
