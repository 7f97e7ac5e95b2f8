// Once faults have ended, each host has an index of its own, or else every index has its host; and
// every container on an overlay network has an address out of its host's slice that no other has.

#include <map>
#include <string>
#include <utility>

#include "checker.h"
#include "overlay/plan/address_plan.h"
#include "world.h"

namespace kith::sim {
namespace {

constexpr Duration kPause = std::chrono::seconds(1);

class AddressChecker final : public Checker {
 public:
  AddressChecker() : Checker("addresses") {}

  void now_and_then(World& world) override {
    if (world.settled_since() == kNever || world.now() - world.settled_since() <= kSettle) return;
    if (world.now() < next_) return;
    next_ = world.now() + kPause;
    std::map<uint32_t, size_t> owners;
    holders_.clear();
    for (const size_t i : world.live()) {
      const SimHost& at = world.host(i);
      if (const auto index = at.node().overlay_index()) {
        const size_t owner = owners.try_emplace(*index, i).first->second;
        expect(world, "indexes", owner == i, [&] {
          return at.name() + " and " + world.host(owner).name() + " both build on index " +
                 std::to_string(*index);
        });
      }
      for (const ContainerInfo* container : at.engine().running())
        for (const Attachment& attachment : container->attachments)
          look(world, at, container->slot, attachment);
    }
    for (const size_t i : world.live()) {
      const SimHost& at = world.host(i);
      expect(world, "hosts",
             at.node().overlay_index() || at.node().leaving() || owners.size() == kMaxIndex,
             [&] { return at.name() + " has no index, though one is free"; });
    }
  }

 private:
  void look(World& world, const SimHost& at, const SlotKey& slot, const Attachment& attachment) {
    const auto& networks = at.node().catalog().networks();
    const auto network = networks.find(attachment.network);
    if (network == networks.end()) return;  // the host's own
    const std::string who = slot.text() + " on " + at.name();
    const auto index = at.node().overlay_index();
    const auto slice = index ? slice_of(*network->second, *index) : std::nullopt;
    expect(world, "slices", slice && slice->contains(attachment.address),
           [&] { return who + " has " + attachment.address.text() + ", which is not its host's"; });
    const auto holder = holders_.try_emplace(attachment.address, who);
    expect(world, "containers", holder.second, [&] {
      return who + " and " + holder.first->second + " both have " + attachment.address.text();
    });
  }

  Instant next_ = Instant::min();
  std::map<Ipv4, std::string> holders_;
};

}  // namespace

std::unique_ptr<Checker> check_addresses() {
  return std::make_unique<AddressChecker>();
}

}  // namespace kith::sim
