#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/rng.h"
#include "node/event_log.h"
#include "node/lifecycle.h"
#include "node/node_io.h"
#include "node/reconcile_schedule.h"
#include "node/store/catalog.h"

namespace kith {

class Controller;
class DiskQueue;
class EditQueue;
class EngineState;
class Keys;
class Replica;
class SelfRecord;
class Work;
struct KeyEdit;

using Controllers = std::vector<std::shared_ptr<Controller>>;

/// What the store, the edit queue and the controllers need of the other nodes. Peers implements it.
class PeerPort {
 public:
  virtual ~PeerPort() = default;
  /// Gossips a new version of a document or of a node's record.
  virtual void spread(const std::string& key, uint64_t version, const Bytes& envelope, Now now) = 0;
  virtual void send(const NodeId& to, const Endpoint& address, Message message, Now now) = 0;
  /// The catalog already shows the change.
  virtual void document_changed(const std::string& /*key*/) {}
  virtual void send_lease(const NodeId& to, ByteView message) = 0;
  /// A node that is not present was removed from the roster.
  virtual void node_removed(const NodeId& node) = 0;
  virtual void info_changed(const NodeInfo& info, Now now) = 0;
  [[nodiscard]] virtual Result<SharedRing> draft_ring(const KeyEdit& edit, Now now) const = 0;
  /// A keyring from `draft_ring` is on disk.
  virtual void ring_committed(const SharedRing& ring, Now now) = 0;
  /// Up to date in each reconcile pass.
  [[nodiscard]] virtual const Ways& ways() const = 0;
  /// See PeerClocks::skew.
  [[nodiscard]] virtual std::chrono::milliseconds clock_skew() const = 0;
};

/// What the components of one node share. It has no way back to Node. A component can use only the
/// parts whose headers tests/layers.py lets it include.
struct Context {
  const NodeSetup& setup;
  const Now& now;  ///< of the call under way
  const Lifecycle& life;
  const EngineState& engine;
  const Keys& keys;
  const Swim& members;
  const Catalog& catalog;
  const Work& work;  ///< placement, as of the last reconcile pass
  const Controllers& controllers;
  Replica& store;
  DiskQueue& disk;
  EditQueue& edits;
  SelfRecord& self_record;
  EventLog& events;
  ReconcileSchedule& pass;
  Rng& rng;
  NodeEffects& out;           ///< gathered within a call
  PeerPort* peers = nullptr;  ///< set before the first input

  [[nodiscard]] const NodeId& self() const { return setup.identity.id(); }
};

}  // namespace kith
