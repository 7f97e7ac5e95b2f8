#pragma once

// The unix socket between an agent and its copier: one JSON object on each line, a ControlLine one
// way and CopierFacts the other.

#include <functional>
#include <string>
#include <vector>

#include "copier/data_job.h"
#include "state/copier_io.h"

namespace kith::copier {

/// Where config/kith-copier.service and config/kith-copier.openrc listen.
constexpr const char* kCopierUnitSocket = "/run/kith/copier.sock";
constexpr const char* kCopierCommand = "copier";

struct CopierSetup {
  std::string version;
  std::string engine_socket;
  std::string docker_root;
  uint16_t port = 0;
  int64_t bytes_per_second = 0;
  uint64_t cluster = 0;
  std::string identity;           ///< its seed, in hex
  std::vector<std::string> keys;  ///< in base64; the primary first
  int64_t scrub_bytes_per_second = 0;
  Duration scrub_interval{};  ///< zero: no scrubs
  bool ranges = true;
  Duration max_freeze = std::chrono::seconds(2);  ///< for a round
  std::string data_dir = {};
  int points_percent = -1;  ///< of each disk; negative: the usual, and none of an SD card
  Duration points_interval = std::chrono::minutes(1);
  bool operator==(const CopierSetup&) const = default;
};

/// Each line repeats the setup, because keys change.
struct ControlLine {
  CopierSetup setup;
  std::vector<CopyOrders> orders = {};  ///< at most one
  std::vector<CopyJob> jobs = {};
  std::vector<FileOrders> files = {};          ///< at most one
  std::map<uint64_t, FileBundle> checks = {};  ///< by FileCheck::id
  std::vector<DataJob> data = {};
  std::vector<OutputOrders> output = {};  ///< at most one
  std::vector<uint64_t> rounds = {};      ///< the output orders whose commits want one now
};

/// Stands for CopierFacts in which nothing else has changed.
struct RoutineFacts {
  static constexpr char kPrefix = '=';  ///< of its line
  std::vector<Instant> current;         ///< CopyLink::current_at of each link
  std::vector<uint64_t> probed;         ///< the jobs of kProbe that have passed
};

[[nodiscard]] std::string encode(const RoutineFacts& routine);
/// Applies such a line to the facts before it.
[[nodiscard]] Status apply_routine(std::string_view text, CopierFacts& facts);
[[nodiscard]] std::string encode(const ControlLine& line);
[[nodiscard]] Result<ControlLine> decode_control_line(std::string_view text);
[[nodiscard]] std::string encode(const CopierFacts& facts);
[[nodiscard]] Result<CopierFacts> decode_facts(std::string_view text);
[[nodiscard]] std::string encode(const DataJobEnd& end);
[[nodiscard]] Result<DataJobEnd> decode_data_job_end(std::string_view text);

/// Adds `bytes` to `pending`, and takes the whole lines off it.
[[nodiscard]] std::vector<std::string> take_lines(std::string& pending, ByteView bytes);

}  // namespace kith::copier
