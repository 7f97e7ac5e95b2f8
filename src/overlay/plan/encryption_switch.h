#pragma once

#include <chrono>
#include <span>

#include "base/instant.h"
#include "overlay/plan/address_plan.h"
#include "state/mesh_record.h"

namespace kith {

/// Decides when this host encrypts every overlay network. A cluster that has never sent clear text
/// does so from its first network on. Any other changes over without losing a packet: all hosts
/// prove their tunnels, then all send through them, and then each refuses clear text.
class EncryptionSwitch {
 public:
  /// A host publishes kSending just before its kernel does so.
  static constexpr Duration kLinger = std::chrono::seconds(2);

  struct Facts {
    bool overlay = false;  ///< the cluster has an overlay network
    bool known = false;    ///< the other hosts' records have arrived since this agent started
    bool proven = false;   ///< this host can encrypt, and hears every other in the tunnels
    std::span<const EncryptionStage> others = {};  ///< of the hosts with Docker, up or not
  };

  /// `stored`: this host's last record; null at its first start.
  EncryptionSwitch(EncryptSetting setting, const MeshRecord* stored);

  void advance(const Facts& facts, Instant now);
  [[nodiscard]] EncryptionStage stage() const { return stage_; }
  [[nodiscard]] Instant next_deadline() const { return closes_at_; }

 private:
  EncryptionStage stage_;
  bool opted_out_;
  Instant closes_at_ = kNever;
};

/// Never kUnstated for a host that encrypts.
[[nodiscard]] EncryptionStage stage_of(const MeshRecord& record);

}  // namespace kith
