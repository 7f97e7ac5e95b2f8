#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "state/lineage.h"

namespace kith::copier {

/// Blocking calls to this host's Docker, from any thread.
class Engine {
 public:
  struct Volume {
    std::string mountpoint;
    std::map<std::string, std::string> labels;
  };
  /// A running container.
  struct Container {
    std::string id;
    std::string name;
    std::string service;  ///< empty: it is no task
    std::vector<StorageItem> writes;
    std::vector<StorageItem> reads;
    bool restarting = false;   ///< it has no process
    std::string project = {};  ///< of Compose, or else its name
    std::vector<std::string> addresses = {};
    bool joins_network = false;  ///< of another container

    [[nodiscard]] const std::string& shown() const { return service.empty() ? name : service; }
    /// It has the item, or a folder in it, mounted. `path`: where the item really is.
    [[nodiscard]] bool mounts(const StorageItem& item, const std::string& path,
                              bool writable) const;
    /// It writes to the item through a parent folder, and is of a project that `part` defines.
    [[nodiscard]] bool writes_entry(const StorageItem& item,
                                    const std::vector<StorageItem>& part) const;
  };

  explicit Engine(std::string socket);

  /// The same Docker, with another timeout.
  [[nodiscard]] Engine with_timeout(Duration timeout) const;

  [[nodiscard]] Result<std::string> root_dir() const;
  /// kNotFound if there is none; kInvalid if it is not a plain local volume.
  [[nodiscard]] Result<Volume> volume(const std::string& name) const;
  /// Gives the one that exists, if any.
  [[nodiscard]] Result<Volume> create(const std::string& name,
                                      const std::map<std::string, std::string>& labels) const;
  /// Docker refuses this while even a stopped container names it.
  [[nodiscard]] Status remove(const std::string& name) const;
  /// As of a moment during the call. Threads that ask at once share an answer.
  [[nodiscard]] Result<std::vector<Container>> running() const;
  /// Its first one. kUnavailable: it has just stopped.
  [[nodiscard]] Result<int> process(const Container& container) const;
  /// The file that freezes it. kUnavailable: it has just stopped.
  [[nodiscard]] Result<std::string> freezer(const Container& container) const;

  /// The body of a good answer. kNotFound: 404.
  [[nodiscard]] Result<std::string> ask(const char* method, const std::string& target,
                                        std::string body = {}) const;

 private:
  struct Listing;

  [[nodiscard]] Result<std::vector<Container>> list_running() const;

  std::string socket_;
  std::shared_ptr<Listing> listing_;
  Duration timeout_ = std::chrono::seconds(30);
};

}  // namespace kith::copier
