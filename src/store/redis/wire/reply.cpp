// SPDX-License-Identifier: MIT
#include "store/redis/wire/reply.hpp"

#include "util/fatal.hpp"
#include "util/text/number.hpp"

#include <hiredis/read.h>

#include <algorithm>

namespace klock::redis {
namespace {

constexpr std::size_t k_max_reply_bytes = 8u << 20;
// An array may be longer by this much for each element, up to the two elements of each of 10,000 holders.
constexpr std::size_t k_bytes_per_element = 2048;
constexpr long long k_most_long_elements = 20'000;
constexpr long long k_max_elements = 1 << 20;  // in all arrays of one reply
constexpr std::size_t k_reserved = 32;
constexpr int k_max_depth = 16;  // hiredis 1.x has no limit, and freeing a Reply is recursive

// Creates the Reply for the parser's next object: a new element of its parent, or a new root.
Reply* place(const redisReadTask* task) {
  if (task->parent == nullptr) return new (std::nothrow) Reply;
  auto* parent = static_cast<Reply*>(task->parent->obj);
  // An element is added only when it arrives, so that an announced count alone takes no memory. The earlier
  // elements are complete, so the vector may move them.
  return &parent->items.emplace_back();
}

void* create_string(const redisReadTask* task, char* text, std::size_t size) {
  Reply* reply = place(task);
  if (reply == nullptr) return nullptr;
  reply->type = task->type == REDIS_REPLY_ERROR    ? Reply::Type::error
                : task->type == REDIS_REPLY_STATUS ? Reply::Type::status
                                                   : Reply::Type::string;
  reply->text.assign(text, size);
  return reply;
}

int depth_of(const redisReadTask* task) {
  int depth = 0;
  for (; task != nullptr; task = task->parent) ++depth;
  return depth;
}

// A template, as the count is an int in hiredis 0.14 and a size_t since 1.0.
template <class Count>
void* create_array(const redisReadTask* task, Count count) {
  auto& elements = *static_cast<long long*>(task->privdata);
  elements += std::min(static_cast<long long>(count), k_max_elements + 1);
  if (elements > k_max_elements || depth_of(task) > k_max_depth) return nullptr;
  Reply* reply = place(task);
  if (reply == nullptr) return nullptr;
  reply->type = Reply::Type::array;
  reply->items.reserve(std::min(static_cast<std::size_t>(count), k_reserved));
  return reply;
}

void* create_integer(const redisReadTask* task, long long value) {
  Reply* reply = place(task);
  if (reply == nullptr) return nullptr;
  reply->type = Reply::Type::integer;
  reply->integer = value;
  return reply;
}

void* create_nil(const redisReadTask* task) {
  return place(task);
}

void free_object(void* root) {
  delete static_cast<Reply*>(root);
}

// Makes the parser fail on the doubles and booleans of RESP3, since klock never asks for RESP3. Without a
// function for such a type, hiredis 1.x hands out the number of the type as if it were a pointer. This is a
// template because hiredis 0.14 lacks these members.
template <class Functions>
void refuse_resp3(Functions& functions) {
  if constexpr (requires { functions.createBool; }) {
    functions.createDouble = [](const redisReadTask*, double, char*, std::size_t) -> void* {
      return nullptr;
    };
    functions.createBool = [](const redisReadTask*, int) -> void* { return nullptr; };
  }
}

redisReplyObjectFunctions make_functions() {
  redisReplyObjectFunctions functions{};
  refuse_resp3(functions);
  functions.createString = create_string;
  functions.createArray = create_array;
  functions.createInteger = create_integer;
  functions.createNil = create_nil;
  functions.freeObject = free_object;
  return functions;
}

redisReplyObjectFunctions* reply_functions() {
  static redisReplyObjectFunctions functions = make_functions();
  return &functions;
}

}  // namespace

const Reply& Reply::at(std::size_t index) const {
  static const Reply k_nothing;
  return index < items.size() ? items[index] : k_nothing;
}

std::string_view Reply::text_at(std::size_t index) const {
  return at(index).text;
}

std::int64_t Reply::number_at(std::size_t index) const {
  const Reply& item = at(index);
  return item.type == Type::string ? leading_number<std::int64_t>(item.text) : item.integer;
}

ReplyReader::ReplyReader() : reader_(redisReaderCreateWithFunctions(reply_functions())) {
  if (reader_ == nullptr) fail_for_memory();
  reader_->privdata = &elements_;
}

ReplyReader::~ReplyReader() {
  redisReaderFree(reader_);
}

void ReplyReader::feed(const char* bytes, std::size_t size) {
  pending_ += size;
  redisReaderFeed(reader_, bytes, size);
}

Result<std::optional<Reply>> ReplyReader::next() {
  void* object = nullptr;
  if (redisReaderGetReply(reader_, &object) != 0)
    return failure(ErrorKind::protocol, "the server does not speak the Redis protocol",
                   "is this the right host and port?");
  if (object == nullptr) {
    const auto elements = static_cast<std::size_t>(std::min(elements_, k_most_long_elements));
    if (pending_ > k_max_reply_bytes + elements * k_bytes_per_element)
      return failure(ErrorKind::protocol, "the server's answer is too large");
    return std::optional<Reply>();
  }
  const std::unique_ptr<Reply> reply(static_cast<Reply*>(object));
  pending_ = 0;
  elements_ = 0;
  return std::optional<Reply>(std::move(*reply));
}

}  // namespace klock::redis
