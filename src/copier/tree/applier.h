#pragma once

#include <optional>
#include <string>
#include <vector>

#include "copier/tree/files.h"
#include "copier/tree/metadata.h"
#include "copier/tree/ops.h"

namespace kith::copier {

/// Carries ops out in trees that nothing else writes to. It follows no link, so no op reaches
/// anything outside them.
class Applier final : public OpSink {
 public:
  /// `roots`: open folders, by item; they must outlive this.
  /// `stages`: by item, a folder on the same file system for the files of kMove and kPlace.
  explicit Applier(std::vector<int> roots, std::vector<std::string> stages = {})
      : roots_(std::move(roots)), stages_(std::move(stages)) {}

  /// Hears of an attribute that the file system does not take. Without it, that is an error.
  using Refused =
      std::function<void(uint8_t item, const std::string& path, const std::string& why)>;
  Refused refused;
  /// Whether a folder holds more than the tree, so that it keeps its metadata and is not removed.
  std::function<bool(uint8_t item, const std::string& path)> is_shared;
  /// Before a removal. It may move the name, or files below it, away from the open `folder`.
  std::function<Status(uint8_t item, int folder, const std::string& path)> removing;
  /// It keeps pace with the disk, so that the syncs of other threads never wait for much of its
  /// data.
  bool paced = false;

  [[nodiscard]] Status put(const Op& op) override;
  /// Completes the last file, if any, and says how that has left it.
  [[nodiscard]] Result<std::optional<struct stat>> close_file();
  /// Completes the last file, and makes everything durable.
  [[nodiscard]] Status sync();

 private:
  struct OpenFile {
    Fd fd;
    uint8_t item = 0;
    std::string path;
    Entry entry;
  };

  [[nodiscard]] Status write(const Op& op);
  [[nodiscard]] Status change_name(const Op& op);
  [[nodiscard]] Status rename(const Op& op);
  [[nodiscard]] Status set_metadata(uint8_t item, const std::string& path, const Handle& handle,
                                    const Entry& entry) const;
  /// Creates it, and those above it, in the place of whatever else has their names.
  [[nodiscard]] Result<int> folder(uint8_t item, const std::string& path);
  [[nodiscard]] Status open_file(int parent, const std::string& name, const Op& op);
  [[nodiscard]] Status link(int parent, const std::string& name, const Op& op);

  std::vector<int> roots_;
  std::vector<std::string> stages_;
  std::optional<OpenFile> file_;
  uint64_t unflushed_ = 0;
  Fd flushing_;  ///< its write-back has begun
  std::pair<uint8_t, std::string> folder_key_;
  Fd folder_;  ///< the one used last
  std::vector<bool> touched_ = std::vector<bool>(roots_.size());
};

}  // namespace kith::copier
