#pragma once

#include <optional>
#include <string>
#include <vector>

#include "volumes/tree/files.h"
#include "volumes/tree/inventory.h"
#include "volumes/tree/ops.h"

namespace kith::volumes {

/// Carries ops out in trees that nothing else writes to. It follows no link, so no op reaches
/// anything outside them.
class Applier final : public OpSink {
 public:
  /// `roots`: open folders, by item; they must outlive this.
  /// `inventories` check each file before it is patched, and follow the changes. A failed check
  /// stops nothing here: the caller asks them.
  explicit Applier(std::vector<int> roots, Inventories inventories = {})
      : roots_(std::move(roots)), inventories_(std::move(inventories)) {
    inventories_.resize(roots_.size());
  }

  [[nodiscard]] Status put(const Op& op) override;
  /// Completes the last file, and makes everything durable.
  [[nodiscard]] Status sync();

 private:
  struct OpenFile {
    Fd fd;
    uint8_t item = 0;
    std::string path;
    Entry entry;
    uint64_t unflushed = 0;
  };

  [[nodiscard]] Status close_file();
  [[nodiscard]] Status write(const Op& op);
  [[nodiscard]] Status change_name(const Op& op);
  /// Tells the inventory of `name` in the folder `fd`, or with an empty name of `fd` itself.
  [[nodiscard]] Status note(uint8_t item, const std::string& path, const Entry& entry, int fd,
                            const std::string& name = {});
  /// Creates it, and those above it, in the place of whatever else has their names.
  [[nodiscard]] Result<int> folder(uint8_t item, const std::string& path);
  [[nodiscard]] Status open_file(int parent, const std::string& name, const Op& op);
  [[nodiscard]] Status link(int parent, const std::string& name, const Op& op);

  std::vector<int> roots_;
  Inventories inventories_;
  std::optional<OpenFile> file_;
  std::pair<uint8_t, std::string> folder_key_;
  Fd folder_;  ///< the one used last
  std::vector<bool> touched_ = std::vector<bool>(roots_.size());
};

}  // namespace kith::volumes
