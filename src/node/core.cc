#include "node/core.h"

#include <utility>

#include "node/controller.h"
#include "node/peers/identity_check.h"

namespace kith {
namespace {

ByteView stored_ring(const LoadedState& loaded) {
  const auto at = loaded.meta.find(std::string(kRingMeta));
  return at == loaded.meta.end() ? ByteView() : ByteView(at->second);
}

}  // namespace

Core::Core(NodeSetup made_of, Rng random, Now at)
    : setup(std::move(made_of)),
      now(at),
      life{at.mono, at.wall, at.mono, tenure_at_start(setup)},
      keys(setup.keys.primary(), stored_ring(setup.loaded)),
      rng(random),
      swim({setup.identity.id(), setup.name, setup.address, setup.epoch, setup.boot}, setup.swim,
           rng.split(), at.mono),
      pass(swim),
      engine(context, at),
      disk(keys, out),
      store(context, setup, keys),
      events(store.catalog()),
      work(setup.identity.id(), setup.rings),
      edits(context),
      self_record(context),
      context{setup,           now,    life,        engine, keys, swim,
              store.catalog(), work,   controllers, store,  disk, edits,
              self_record,     events, pass,        rng,    out} {}

void Core::reconcile(Now at) {
  pass.begin(at);
  self_record.recheck_enrolment();
  work.update(store.catalog(), store.take_news(), swim, pass.calm(at), at.mono);
  events.release(out.events);
  for (const auto& controller : controllers) controller->reconcile(at);
}

}  // namespace kith
