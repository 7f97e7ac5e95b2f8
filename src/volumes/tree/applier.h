#pragma once

#include <optional>
#include <string>
#include <vector>

#include "volumes/tree/files.h"
#include "volumes/tree/ops.h"

namespace kith::volumes {

/// Carries ops out in trees that nothing else writes to. It follows no link, so no op reaches
/// anything outside them.
class Applier final : public OpSink {
 public:
  /// `roots`: open folders, by item; they must outlive this.
  explicit Applier(std::vector<int> roots) : roots_(std::move(roots)) {}

  [[nodiscard]] Status put(const Op& op) override;
  /// Completes the last file, and makes everything durable.
  [[nodiscard]] Status sync();

 private:
  struct OpenFile {
    Fd fd;
    std::string path;
    Entry entry;
    uint64_t unflushed = 0;
  };

  [[nodiscard]] Status close_file();
  [[nodiscard]] Status write(const Op& op);
  [[nodiscard]] Status change_name(const Op& op);
  /// Creates it, and those above it, in the place of whatever else has their names.
  [[nodiscard]] Result<int> folder(uint8_t item, const std::string& path);
  [[nodiscard]] Status open_file(int parent, const std::string& name, const Op& op);
  [[nodiscard]] Status link(int parent, const std::string& name, const Op& op);

  std::vector<int> roots_;
  std::optional<OpenFile> file_;
  std::pair<uint8_t, std::string> folder_key_;
  Fd folder_;  ///< the one used last
  std::vector<bool> touched_ = std::vector<bool>(roots_.size());
};

}  // namespace kith::volumes
