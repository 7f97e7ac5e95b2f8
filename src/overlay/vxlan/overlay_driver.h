#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "io/http_client.h"
#include "io/loop.h"
#include "io/readable.h"
#include "io/timer.h"
#include "overlay/vxlan/engine_networks.h"
#include "overlay/vxlan/kernel.h"

namespace kith {

/// Makes a host's overlay so: the engine's networks, the kernel's devices and entries. What an
/// earlier agent left is taken over; while there is no agent all stays as it is.
///
/// One pass after the other: what the engine has, each network, who is on them. A pass follows each
/// change of what should be there, and whatever the engine or the kernel tells of; a slow timer
/// makes up for what neither told. A change that only concerns what is forwarded where goes to the
/// kernel at once.
class OverlayDriver {
 public:
  using OnEvent = std::function<void(const OverlayEvent&)>;
  static constexpr Duration kSlowLook = std::chrono::seconds(30);
  static constexpr Duration kSettleNews = std::chrono::milliseconds(50);
  static constexpr Duration kRetry = std::chrono::seconds(2);
  static constexpr Duration kInspect = std::chrono::seconds(5);
  /// So long a removed network's last containers may keep a new one out before that is a fault.
  static constexpr Duration kOldMayStay = std::chrono::seconds(30);

  /// `address`: of this host. `on_event` is never called from inside `make` or `engine_up`.
  [[nodiscard]] static Result<std::unique_ptr<OverlayDriver>> open(Loop& loop, std::string socket,
                                                                   std::string address,
                                                                   OnEvent on_event);
  OverlayDriver(const OverlayDriver&) = delete;
  OverlayDriver& operator=(const OverlayDriver&) = delete;

  /// The engine answers; `api_version` such as 1.41, or empty.
  void engine_up(const std::string& api_version);
  void engine_down();
  void make(HostOverlay overlay);
  /// Calls back once a pass that began after this call is over and told of; soon, if the engine
  /// is known to be down. At the start its first word is awaited: nothing is known until then.
  void look(std::function<void()> done);
  /// What is not wanted any more is still there.
  [[nodiscard]] bool removing() const {
    return engine_ == Engine::kUp && wanted_ && wanted_->networks.empty() &&
           !engine_networks_.empty();
  }
  /// It was told to evict, and a whole pass since then left nothing.
  [[nodiscard]] bool evicted() const { return evicted_; }

 private:
  using Answer = std::function<void(const HttpResponse&)>;
  OverlayDriver(Loop& loop, std::string socket, std::string address, OnEvent on_event,
                OverlayKernel kernel, NetlinkSocket news);

  void follow_events();
  void await_listing();
  void news_of_kernel();
  /// Whether they are others than before.
  bool look_at_routes();
  /// Why containers on it cannot be sure to be reached from this host; empty: no route is in the
  /// way.
  [[nodiscard]] std::string overlap(const HostNetwork& network) const;
  void soon(Duration wait);
  void tell(OverlayEvent event);
  void tell_up(const std::string& id);
  void tell_down(const std::string& id, const std::string& error);

  // One pass.
  void pass();
  [[nodiscard]] HttpRequest made(std::string method, const std::string& path,
                                 std::string body) const;
  void ask(std::string method, const std::string& path, std::string body, Answer then);
  void listed(const std::string& body);
  void next_network();
  void make_network(const HostNetwork& network);
  void wait_for_end(const EngineNetwork& old, const HostNetwork& network);
  void create(const HostNetwork& network);
  void settle(const HostNetwork& network, uint32_t mtu);
  void remove_network(const EngineNetwork& network);
  void delete_network(const EngineNetwork& network);
  void remove_links();
  void remove_devices(const std::string& bridge, const std::string& port);
  void finish(bool good);
  // overlay_containers.cc: of the same pass
  void leave_slice(const HostNetwork& network, const EngineNetwork& old);
  /// The container is on the network, at another address than it is to have.
  [[nodiscard]] bool still_elsewhere(const std::string& network, const ContainerMove& move) const;
  void rejoin(HostNetwork& network, const EngineNetwork& engine);
  void leave_and_connect(HostNetwork network, EngineNetwork engine, size_t number);
  void evict(const EngineNetwork& network, std::vector<std::string> containers);
  void disconnect(const EngineNetwork& engine, const std::string& container,
                  std::function<void()> then);
  void connect_moved(const HostNetwork& network);
  void list_containers();
  void look_into(std::vector<HostContainer> containers, size_t number);
  void tell_containers(std::vector<HostContainer> containers);
  void answer(std::vector<std::function<void()>>& waiting);

  Loop& loop_;
  HttpClient client_;
  std::string address_;
  OnEvent on_event_;
  OverlayKernel kernel_;
  NetlinkSocket news_;
  Readable readable_;
  Timer look_;
  Timer retry_;
  Timer routes_look_;
  Timer slow_;
  std::string prefix_;
  enum class Engine { kUnheard, kUp, kDown } engine_ = Engine::kUnheard;
  HttpCall events_;
  std::string event_buffer_;
  HttpCall call_;
  std::deque<std::string> unlisted_;  ///< containers; the first is being inspected
  HttpCall inspection_;

  std::optional<HostOverlay> wanted_;
  std::map<std::string, HostNetwork> settled_;  ///< by id: as the kernel has it
  std::map<std::string, std::string> told_;     ///< by id: the last fault; empty: none
  std::map<std::string, Instant> kept_out_;     ///< by id: since when an older one is in its place
  OverlayKernel::Links links_;
  std::vector<EngineNetwork> engine_networks_;
  std::set<std::string> suffixed_;  ///< names of overlays
  std::deque<std::string> to_make_;
  std::deque<EngineNetwork> to_remove_;
  /// By network and container: taken off it, and not put on it again yet.
  std::map<std::pair<std::string, std::string>, ContainerMove> left_;
  std::set<std::pair<std::string, std::string>> leaving_;  ///< those that this pass took off
  /// By id: a container of no service as the list had it, and with what only itself tells.
  std::map<std::string, std::pair<HostContainer, HostContainer>> looked_into_;
  std::optional<std::vector<HostContainer>> containers_;  ///< as told last
  std::optional<HostRoutes> routes_;
  std::map<Ipv4Prefix, std::string> diverted_;    ///< subnets whose traffic a VPN takes, and why
  std::vector<std::function<void()>> asked_;      ///< for the next pass
  std::vector<std::function<void()>> answering_;  ///< with this one
  bool evicted_ = false;
  bool passing_ = false;
  bool again_ = false;
  bool troubled_ = false;  ///< something of this pass did not come about
  std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace kith
