#pragma once

#include <chrono>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "node/controller.h"
#include "node/networks/host_networks.h"
#include "overlay/plan/addresses.h"
#include "overlay/plan/index_claim.h"
#include "overlay/plan/reserved_addresses.h"

namespace kith {

/// The addresses of containers on overlay networks: the host's index, which its slices follow from,
/// and who has which of them.
class AddressAllocator {
 public:
  static constexpr Duration kAttachHold = std::chrono::minutes(2);
  static constexpr size_t kMaxAttaching = 256;
  /// Of containers that have addresses in a slice which is another's now, by container and network.
  using Moves = std::map<std::pair<std::string, std::string>, Attachment>;

  AddressAllocator(Context& ctx, LocalTasks& tasks, const HostNetworks& host)
      : ctx_(ctx), tasks_(tasks), host_(host), claim_(ctx.self()) {}

  [[nodiscard]] std::optional<uint32_t> index() const { return claim_.index(); }
  [[nodiscard]] bool none_free() const { return claim_.none_free(); }
  [[nodiscard]] const Moves& moves() const { return moves_; }
  [[nodiscard]] std::set<std::string> networks_needed() const;
  /// The addresses of containers of no service that name DNS servers of their own.
  [[nodiscard]] std::set<Ipv4> with_own_dns() const;

  void document_changed(const std::string& key);
  /// `host.containers` has changed.
  void containers_listed();
  void claim_index(Now now);
  void move_displaced_network(Now now);
  [[nodiscard]] Result<bool> add_networks(StartTask& start);
  void forget_allotted();
  uint64_t attach(std::vector<AttachWish> wishes, Now now);
  void settle_attaching(Now now);
  /// True if `moves` has grown.
  bool leave_lost_slices(Now now);
  [[nodiscard]] Instant next_deadline() const;

 private:
  /// Of Node::attach: until the networks are here, and then for as long as the answer may be on its
  /// way to the engine.
  struct Attaching {
    uint64_t id = 0;
    std::vector<AttachWish> wishes;
    Instant until;
    bool answered = false;
    std::vector<Attachment> attachments{};
  };

  [[nodiscard]] bool allotted(const std::string& network, Ipv4 address) const;
  [[nodiscard]] bool in_use(const std::string& network, Ipv4 address) const;
  [[nodiscard]] Result<Attachment> give(const NetworkDoc& network, const AttachWish& wish);
  [[nodiscard]] std::optional<Ipv4> free_address(const NetworkDoc& network,
                                                 const Ipv4Prefix& slice);
  [[nodiscard]] Result<bool> allot(const NetworkDoc& network, const NetworkRef& ref,
                                   StartTask& start);
  [[nodiscard]] Status add_lan_address(const NetworkRef& ref, StartTask& start) const;
  void forget_attached();

  Context& ctx_;
  LocalTasks& tasks_;
  const HostNetworks& host_;
  IndexClaim claim_;
  bool claims_dirty_ = true;
  bool networks_dirty_ = true;  ///< two of them may have one subnet
  Instant move_not_before_ = Instant::min();
  uint64_t claiming_ = 0;  ///< the edit under way
  Instant claim_not_before_ = Instant::min();
  AddressGiver giver_;
  /// Of tasks from before their start until they are gone, by task id.
  std::map<std::string, std::vector<Attachment>> allotted_;
  std::deque<Attaching> attaching_;
  Moves moves_;
  uint64_t next_attach_ = 1;
};

}  // namespace kith
