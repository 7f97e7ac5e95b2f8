#pragma once

#include <concepts>
#include <cstdint>
#include <map>
#include <string>

#include "base/bytes.h"
#include "base/instant.h"
#include "base/result.h"

struct sqlite3;
struct sqlite3_stmt;

namespace kith::copier {

/// An SQLite file. It has one user, and is always in a transaction.
///
/// The first failure sticks: later queries do nothing, and `fault` says why.
class Database {
 public:
  /// Where temporary databases go when they outgrow their cache. Call it before any thread starts.
  static void spill_to(const std::string& folder);
  static void remove(const std::string& path);

  enum class Holds : uint8_t {
    /// What can be computed again. A power cut may undo the last commits. While the disk takes no
    /// writes, it works on a copy in memory, so that the last writes can still be sent.
    kCache,
    kOriginals,  ///< each commit is durable
  };
  /// An empty path makes a temporary one.
  Database(std::string path, const char* schema, Holds holds = Holds::kCache);
  ~Database();
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  [[nodiscard]] const std::string& fault() const { return fault_; }
  /// The fault is in the file's content.
  [[nodiscard]] bool corrupt() const { return corrupt_; }
  /// It is in memory, although its disk takes writes again.
  [[nodiscard]] bool can_return_to_disk() const;
  /// How long the small changes of many rounds are gathered for one write.
  static constexpr Duration kGatherFor = std::chrono::seconds(30);
  enum class Write : uint8_t {
    kNow,
    kLater,  ///< by a later commit, unless much has changed. Until then the process's end undoes
             ///< it.
  };
  void commit(Write write = Write::kNow);
  void roll_back();
  /// The changes between these two can be undone alone. No commit may lie between them.
  void begin_try();
  void end_try(bool undo);
  /// Commits first. A failure leaves no file.
  void copy_to(const std::string& path);

  /// One run of a statement, which is prepared on first use. Names are bytes, so all text is bound
  /// as blobs.
  class Query {
   public:
    template <class... Values>
    Query(Database& owner, const char* sql, const Values&... values)
        : owner_(owner), statement_(owner.prepared(sql)) {
      if (statement_ != nullptr) (bind(values), ...);
    }
    ~Query();
    Query(const Query&) = delete;
    Query& operator=(const Query&) = delete;

    /// Whether there is another row.
    bool step();
    [[nodiscard]] int64_t number(int column) const;
    [[nodiscard]] ByteView bytes(int column) const;
    [[nodiscard]] std::string text(int column) const { return std::string(as_text(bytes(column))); }

   private:
    template <class T>
    requires std::integral<T> || std::is_enum_v<T>
    void bind(T value) { bind_number(static_cast<int64_t>(value)); }
    void bind(const std::string& value) { bind(as_bytes(value)); }
    void bind(ByteView value);
    void bind_number(int64_t value);

    Database& owner_;
    sqlite3_stmt* statement_;
    int bound_ = 0;
  };

 private:
  [[nodiscard]] sqlite3_stmt* prepared(const char* sql);
  void begin();

  std::string path_;
  bool in_memory_;
  sqlite3* db_ = nullptr;
  std::map<const char*, sqlite3_stmt*> statements_;
  std::string fault_;
  bool corrupt_ = false;
  bool trying_ = false;
  Instant write_at_ = Instant::min();
  int64_t written_changes_ = 0;  ///< SQLite's count of rows
};

}  // namespace kith::copier
