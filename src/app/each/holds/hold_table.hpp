// SPDX-License-Identifier: MIT
// The items whose locks an invocation of `klock each` may hold, in memory that it shares with its guards. If
// the klock process dies, the invocation's guard finds here what it has to mark and to release.
#pragma once

#include "app/each/list/item_state.hpp"
#include "app/marks/file_state.hpp"
#include "lease/lock_state.hpp"
#include "util/text/text_field.hpp"

#include <array>
#include <atomic>

namespace klock {

// The MarkNote of an item, without pointers.
class RowNote {
 public:
  void set(const MarkNote& note) {
    put_text(file_, note.file);
    put_text(mtime_, note.mtime);
    put_text(digest_, note.digest);
    has_grown_ = note.has_grown;
  }
  MarkNote get() const { return {file_.data(), mtime_.data(), digest_.data(), has_grown_}; }
  bool has_grown() const { return has_grown_; }

 private:
  std::array<char, 80> file_{};
  std::array<char, 32> mtime_{};
  FileDigest digest_{};
  bool has_grown_ = false;
};

// A process may die at any moment, so `state` and `has_old_mark` change after the members that they give a
// meaning.
struct HoldRow {
  bool has_started() const { return state >= ItemState::running; }
  // The take has removed the mark of another version, which the item gets back unless it starts.
  bool owes_old_mark() const { return has_old_mark && !has_started(); }

  // `left`: the row is free. A command has `failed` as soon as it is bound to, as after a signal. An item
  // that fails without a command stays `taken`.
  std::atomic<ItemState> state = ItemState::left;
  std::atomic<bool> has_old_mark = false;
  ItemIndex item = 0;
  std::size_t worker = 0;  // once it is running
  FileDetails file;        // likewise, as it was before the command
  std::array<char, 33> token{};
  RowNote note;  // of the mark that is owed
};

class HoldTable {
 public:
  static constexpr std::size_t k_rows = 16'384;
  static constexpr std::size_t k_workers = 256;

  HoldTable() {}  // NOLINT(modernize-use-equals-default): rows take no memory until they are added

  std::size_t size() const { return size_; }
  // Precondition: size() < k_rows. Returns the index of the new row.
  std::size_t add() {
    new (&rows_[size_]) HoldRow;
    return size_++;
  }
  HoldRow& operator[](std::size_t index) { return rows_[index]; }

  std::atomic<bool> has_begun = false;  // the invocation has had its lock
  // The guard of a worker sets this when its command succeeds, as the klock process may never hear of that.
  std::array<std::atomic<bool>, k_workers> has_succeeded{};

 private:
  std::atomic<std::size_t> size_ = 0;
  union {
    HoldRow rows_[k_rows];
  };
};

}  // namespace klock
