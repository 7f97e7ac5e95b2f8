#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "engine/docker/image_disk.h"
#include "engine/docker/image_supply.h"
#include "engine/images.h"
#include "io/worker.h"

namespace kith {

/// The pinned images of one host. It gets them for tasks that start, and carries out ImageCommands.
class DockerImages {
 public:
  using OnEvent = std::function<void(const ImageEvent&)>;
  /// A background fetch leaves this much of the images' disk free, even while it unpacks.
  static constexpr uint64_t kKeptFree = uint64_t{2} << 30;
  static constexpr size_t kMaxEventLine = size_t{1} << 20;

  struct Waiter;
  /// Dropping it ends the wait. A fetch that nobody waits for is cancelled.
  using Ticket = std::shared_ptr<Waiter>;

  explicit DockerImages(ImageEngines engines) : engines_(std::move(engines)) {}
  DockerImages(const DockerImages&) = delete;
  DockerImages& operator=(const DockerImages&) = delete;

  [[nodiscard]] ImageEngines& engines() { return engines_; }
  void set_store(ImageStore store) { store_ = std::move(store); }
  /// `on_event` is never called from inside `run`.
  void report_to(OnEvent on_event) { on_event_ = std::move(on_event); }

  /// Equal requests share one ImageSupply. Callbacks are never called from inside this call.
  [[nodiscard]] Ticket obtain(const ImageRequest& request, ImageSupply::Progress progress,
                              ImageSupply::Done done);
  void run(const ImageCommand& command);

 private:
  struct Shared;

  void on(const ListImages& command);
  void on(const FetchImage& command);
  void on(const CancelFetch& command);
  void on(const RemoveImage& command);
  void on(const IdentifyImage& command);
  void measure(const FetchImage& command);
  void check_room(const FetchImage& command, uint64_t size);
  void fetch(const ImageRequest& request);
  void follow_events();
  void read_events(ByteView data);

  ImageEngines engines_;
  ImageStore store_;
  OnEvent on_event_;
  std::vector<std::weak_ptr<Shared>> supplies_;
  HttpCall call_;
  std::unique_ptr<ImageSearch> search_;
  Ticket background_;
  uint64_t fetch_number_ = 0;  ///< tells a cancelled fetch's disk check from the current one's
  bool following_ = false;
  HttpCall events_;
  std::string event_line_;
  std::unique_ptr<Worker> disk_;  ///< made at first use; the directory may be on a hung mount
};

}  // namespace kith
