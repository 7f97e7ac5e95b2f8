#pragma once

#include "node/context.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/disk_queue.h"
#include "node/store/keys.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {

/// Owns what a Context refers to: a node without its peers and controllers. Node builds on one, and
/// so does the test of a controller.
struct Core {
  /// Takes the documents out of `loaded`; its meta rows stay for the components that come next.
  Core(NodeSetup made_of, Rng random, Now at);
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  NodeSetup setup;
  Now now;
  NodeEffects out;
  Lifecycle life;
  Keys keys;
  Rng rng;
  Swim swim;
  ReconcileSchedule pass;
  EngineState engine;
  DiskQueue disk;
  Replica store;
  EventLog events;
  Work work;
  EditQueue edits;
  SelfRecord self_record;
  Controllers controllers;
  Context context;

  /// Works out placement again, then lets each controller act on it.
  void reconcile(Now at);
};

}  // namespace kith
