#include "snapshots/restore_report.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/escape.h"
#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

constexpr const char* kCommandBegins = "kith-begins";
constexpr const char* kCommandFailed = "kith-failed";
constexpr size_t kMaxReason = 400;

bool says_any(std::string_view message, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(
      words, [&](std::string_view word) { return message.find(word) != std::string_view::npos; });
}

}  // namespace

// restic has no codes for these. The words are those of its internal/repository and backends.
bool is_damage(std::string_view message) {
  return says_any(message, {"decrypting blob", "decompressing blob", "wrong data returned",
                            "ciphertext verification failed", "invalid data returned",
                            "not found in repository", "Unknown blob"}) ||
         (says_any(message, {"<data/", "/repository/data/"}) &&
          says_any(message, {"not exist", "no such file", "too short", "not found", "NotFound",
                             "not satisfiable", "Not Satisfiable"}));
}

std::string RestoreReport::line(const std::string& command, size_t part, std::string folder,
                                const std::string& output) {
  runs_.push_back({part, std::move(folder)});
  return "echo " + std::string(kCommandBegins) + "\n" + command + " 2>&1" +
         (output.empty() ? "" : " >>" + output) + " || echo " + kCommandFailed + "\n";
}

void RestoreReport::take(std::string_view piece) {
  for (const char c : piece)
    if (c == '\n')
      take_line(std::exchange(unfinished_, {}));
    else if (unfinished_.size() < kMaxLine)
      unfinished_ += c;
}

void RestoreReport::take_line(const std::string& line) {
  if (line == kCommandBegins) {
    runs_begun_ = std::min(runs_begun_ + 1, runs_.size());
    summed_up_ = named_any_ = false;
    return complaint_.clear();
  }
  if (line.ends_with(kCommandFailed)) {
    if (!summed_up_ || !named_any_) give_up(complaint_.empty() ? "it was ended" : complaint_);
    return;
  }
  const auto json = parse_object(line);
  if (!json) {
    if (!line.empty()) complaint_ = line;
    return;
  }
  json_read::Fault ignored;
  const json_read::Value value(&*json, "", ignored);
  std::string type;
  std::string item;
  std::string message;
  value["message_type"].read(type);
  value["item"].read(item);
  value["error"]["message"].read(message);
  value["bytes_restored"].read_number(bytes_, 0, INT64_MAX);
  value["total_bytes"].read_number(total_, 0, INT64_MAX);
  if (type == "summary") summed_up_ = true;
  if (type == "exit_error") value["message"].read(complaint_);
  if (type == "error") take_error(item, message);
}

void RestoreReport::take_error(const std::string& item, const std::string& message) {
  if (!begun() || !item.starts_with('/')) return give_up(message);
  const Loss& run = runs_[runs_begun_ - 1];
  const Loss loss{run.part, run.location + item};
  const std::string reason = repository_.redact(message).substr(0, kMaxReason);
  named_any_ = true;
  // Each further step for a file that was never written fails too.
  if (damaged_.contains(loss)) return;
  // These name the file, whose name may say anything.
  const bool local = std::ranges::any_of(
      std::array{"xattr.", "lchown ", "chmod ", "link ", "write ", "failed to restore timestamp"},
      [&](const char* call) { return message.starts_with(call); });
  if (message.starts_with("link ") && message.ends_with("cross-device link")) {
    failed_by_link_ = failure_.empty();
    give_up(message);
  } else if (local ? !damaged_.empty() && message.ends_with("no such file or directory")
                   : is_damage(message)) {
    if (damaged_.size() == kMaxNamed)
      return give_up("more than " + std::to_string(kMaxNamed) + " files are damaged: " + message);
    damaged_.emplace(loss, reason);
  } else if (message.starts_with("xattr.") || message.starts_with("lchown ") ||
             message.starts_with("chmod ")) {
    refused_.size() < kMaxNamed ? void(refused_.emplace(loss, reason)) : void(refused_more_ = true);
  } else {
    give_up(item + ": " + message);
  }
}

void RestoreReport::give_up(const std::string& message) {
  if (!failure_.empty()) return;
  failed_by_damage_ = is_damage(message);
  const std::string reason = repository_.redact(message).substr(0, kMaxReason);
  failure_ =
      "restic has failed: " + escape_controls(reason.substr(0, reason.find_last_not_of(" \n") + 1));
}

}  // namespace kith
