#include "overlay/wireguard/mesh_driver.h"

#include <net/if.h>

#include <algorithm>
#include <utility>

#include "overlay/wireguard/mesh_firewall.h"

namespace kith {
namespace {

/// Apart from what changes by itself.
bool same_settings(const WireguardPeer& a, const WireguardPeer& b) {
  return a.key == b.key && a.addresses == b.addresses && !a.reset;
}

}  // namespace

MeshDriver::Running::Running(MeshDriver& driver)
    : pinger(driver.loop_, driver.rng_.next(),
             [&driver](Ipv4 from, Duration took) {
               driver.paths_.answered(from, took, read_now().mono);
               driver.pings_.start(Duration::zero());
             }),
      firewall(driver.loop_),
      device(driver.loop_) {
  auto opened = NftNews::open();
  if (!opened) return;  // the tick looks as well
  news.emplace(std::move(*opened));
  news_watch.emplace(driver.loop_, news->fd(), [&driver] { driver.read_news(); });
}

MeshDriver::MeshDriver(Loop& loop, const MeshSetup& setup, Rng rng, OnFacts on_facts)
    : loop_(loop),
      setup_(setup),
      rng_(rng),
      on_facts_(std::move(on_facts)),
      paths_(setup.self, rng_.split()),
      device_(MeshDevice::open(setup)),
      left_over_(device_ && (*device_)->left_over()),
      tick_(loop, [this] { tick(); }),
      pings_(loop, [this] { advance(); }),
      resolve_(loop, [this] { resolve(); }),
      resolver_(loop) {}

void MeshDriver::want(MeshPlan plan) {
  if (plan.names != plan_.names) resolve_.start(Duration::zero());
  plan_ = std::move(plan);
  compared_at_ = Instant::min();
  paths_.set_peers(plan_.peers, read_now().mono);
  tick_.start(Duration::zero());
}

void MeshDriver::leave() {
  for (Timer* timer : {&tick_, &pings_, &resolve_}) timer->stop();
  running_.reset();
  if (left_over_ && device_ && (*device_)->remove(true)) close_mesh_firewall();
  device_ = fail("this host has left the cluster");
}

void MeshDriver::tick() {
  if (!device_) {
    facts_.tried = true;
    facts_.fault = device_.error().message;
    return report();
  }
  const bool removes = left_over_ && plan_.complete;
  if (!plan_.wanted && !removes && !busy_) return idle();
  if (!running_) running_ = std::make_unique<Running>(*this);
  left_over_ = true;
  tick_.start(kTick);
  prove();
  if (is_quiet())
    report();
  else
    apply();
  if (plan_.wanted) open_firewall();
}

/// While all works, a look at the device's index stands in for most comparisons.
bool MeshDriver::is_quiet() const {
  const auto is_up = [](const auto& link) { return link.second.up && link.second.direct; };
  return plan_.wanted && !again_ && compared_at_ > read_now().mono - kIdleTick &&
         std::ranges::none_of(plan_.peers, &MeshPeer::apart) &&
         std::ranges::all_of(facts_.links, is_up) && if_nametoindex(kMeshDevice) == compared_index_;
}

void MeshDriver::idle() {
  running_.reset();
  pings_.stop();
  firewall_busy_ = false;
  firewall_at_ = worked_at_ = Instant::min();
  facts_ = {.fault = (*device_)->lack(read_now().mono), .names = facts_.names};
  if (!facts_.fault.empty()) tick_.start(kIdleTick);
  report();
}

void MeshDriver::apply() {
  again_ = busy_;
  if (busy_) return;
  handed_ = paths_.wanted();
  paths_.resets_taken();
  busy_ = running_->device.submit(
      [device = device_->get(), peers = handed_, wanted = plan_.wanted,
       wish = MeshDevice::Wish{plan_.mtu, plan_.complete, plan_.closed,
                               plan_.carries_plain}]() -> std::optional<MeshDevice::State> {
        if (wanted || !wish.complete || !device->remove(false))
          return device->keep(wish, peers, read_now().mono);
        close_mesh_firewall();
        return std::nullopt;
      },
      [this](const std::optional<MeshDevice::State>& state) {
        busy_ = false;
        left_over_ = state.has_value();
        if (state) applied(*state);
        if (!state || again_) tick_.start(Duration::zero());
      });
}

void MeshDriver::applied(const MeshDevice::State& state) {
  const Instant now = read_now().mono;
  paths_.observe(state.peers, now);
  compared_at_ = state.fault.empty() ? now : Instant::min();
  compared_index_ = state.index;
  facts_.tried = true;
  facts_.guarded = state.guarded;
  facts_.addressed = state.addressed;
  if (state.fault.empty()) {
    worked_at_ = now;
    facts_.userspace = state.userspace;
  }
  if (state.fault.empty() || !state.guarded || worked_at_ < now - kFaultPatience)
    facts_.fault = state.fault;
  advance();
}

void MeshDriver::advance() {
  if (!running_ || !facts_.tried) return;
  const Instant now = read_now().mono;
  for (const auto& [from, to] : paths_.advance(now)) running_->pinger.ping(from, to);
  if (const Instant next = paths_.next_deadline(); next != kNever) pings_.start(next - now);
  if (!std::ranges::equal(paths_.wanted(), handed_, same_settings)) apply();
  report();
}

void MeshDriver::prove() {
  std::optional<MeshProof>& proof = running_->proof;
  facts_.heard.clear();
  if (!plan_.proves || !facts_.addressed) return proof.reset();
  if (!proof) proof.emplace(loop_, setup_.self, setup_.vxlan_port);
  proof->send(plan_);
  facts_.heard = proof->heard(plan_, read_now().mono);
}

void MeshDriver::open_firewall() {
  const Instant now = read_now().mono;
  if (firewall_busy_ || now < firewall_at_) return;
  firewall_at_ = now + kFirewallPause;
  firewall_busy_ = running_->firewall.submit([] { return open_mesh_firewall(); },
                                             [this](const Status& opened) {
                                               firewall_busy_ = false;
                                               facts_.firewall =
                                                   opened ? "" : opened.error().message;
                                               if (!opened)
                                                 firewall_at_ = read_now().mono + kIdleTick;
                                             });
}

void MeshDriver::read_news() {
  const NftNews::Seen seen = running_->news->read(0);
  if (seen.filters || seen.missed) firewall_at_ = Instant::min();
  apply();  // the guard may be gone
}

void MeshDriver::resolve() {
  std::erase_if(facts_.names, [&](const auto& one) { return !plan_.names.contains(one.first); });
  if (!plan_.names.empty()) resolve_.start(kResolvePause);
  for (const std::string& name : plan_.names)
    resolver_.lookup(name, [this, name](const Result<std::vector<std::string>>& addresses) {
      if (!addresses) return;  // the last address is better than none
      const auto own_family = std::ranges::find_if(*addresses, [this](const std::string& address) {
        return (address.find(':') != address.npos) == setup_.ipv6;
      });
      facts_.names[name] = own_family != addresses->end() ? *own_family : addresses->front();
      report();
    });
}

void MeshDriver::report() {
  facts_.links = paths_.links();
  if (reported_ == facts_) return;
  reported_ = facts_;
  on_facts_(facts_);
}

}  // namespace kith
