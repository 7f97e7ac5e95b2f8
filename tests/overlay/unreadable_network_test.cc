#include "../node/alone.h"
#include "overlay/vxlan/engine_networks.h"

namespace kith::test {
namespace {

TEST_CASE("overlay: a network whose document cannot be decoded stays on the host") {
  Alone alone(loaded({{"network/app", "a future format"}}), {}, Identity::generate(), true);
  alone.node->host(EngineUp{}, alone.now(), alone.out);
  alone.node->host(Inventory{}, alone.now(), alone.out);
  alone.node->overlay(HostContainers{}, alone.now(), alone.out);
  for (int i = 0; i < 1'000 && !alone.out.overlay; ++i) alone.settle();
  REQUIRE(alone.out.overlay);
  const HostOverlay wanted = alone.out.overlay.value_or(HostOverlay{});
  CHECK_FALSE(is_obsolete({"e1", "app", "id1", {}, 0}, wanted));
  CHECK(is_obsolete({"e2", "removed", "id2", {}, 0}, wanted));
}

}  // namespace
}  // namespace kith::test
