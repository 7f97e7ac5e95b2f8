#include "overlay/vxlan/overlay_driver.h"

#include <net/if.h>

#include <linux/rtnetlink.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "overlay/nat/docker_rules.h"
#include "overlay/plan/engine_name.h"

namespace kith {
namespace {

constexpr size_t kMaxEventLine = 1024 * 1024;

bool is_overlay_device(const std::string& name) {
  return name.starts_with(kBridgePrefix) || name.starts_with(kPortPrefix);
}

/// But for what is forwarded where.
bool same_devices(const HostNetwork& a, const HostNetwork& b) {
  HostNetwork copy = a;
  copy.flood = b.flood;
  copy.remotes = b.remotes;
  copy.addresses = b.addresses;
  copy.mtu = b.mtu;  // fixed when it was made
  return copy == b;
}

std::string network_refusal(const HttpResponse& answer) {
  const std::string words = engine_words(answer.status, answer.body);
  if (words.find("iptables") != std::string::npos && docker_rules_missing())
    return std::string("Docker's firewall rules were flushed on this host; ") + kDockerRulesFix +
           ". Docker says: " + words;
  return "this host's engine refuses it: " + words;
}

}  // namespace

Result<std::unique_ptr<OverlayDriver>> OverlayDriver::open(Loop& loop, std::string socket,
                                                           std::string address, OnEvent on_event) {
  auto kernel = OverlayKernel::open();
  if (!kernel) return fail(kernel.error());
  auto news = NetlinkSocket::open(
      NETLINK_ROUTE, {RTNLGRP_LINK, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV4_RULE});
  if (!news) return fail(news.error());
  return std::unique_ptr<OverlayDriver>(new OverlayDriver(loop, std::move(socket),
                                                          std::move(address), std::move(on_event),
                                                          std::move(*kernel), std::move(*news)));
}

OverlayDriver::OverlayDriver(Loop& loop, std::string socket, std::string address, OnEvent on_event,
                             OverlayKernel kernel, NetlinkSocket news)
    : loop_(loop),
      client_(loop, StreamAddress::local(std::move(socket))),
      address_(std::move(address)),
      on_event_(std::move(on_event)),
      kernel_(std::move(kernel)),
      news_(std::move(news)),
      readable_(loop, news_.fd(), [this] { news_of_kernel(); }),
      look_(loop, [this] { pass(); }),
      retry_(loop, [this] { soon(Duration::zero()); }),
      routes_look_(loop,
                   [this] {
                     if (look_at_routes() && !settled_.empty()) soon(Duration::zero());
                   }),
      slow_(loop, [this] {
        if (wanted_ && !wanted_->networks.empty()) soon(Duration::zero());
      }) {
  slow_.start_repeating(kSlowLook);
}

// --- News --------------------------------------------------------------------------------------

void OverlayDriver::engine_up(const std::string& api_version) {
  prefix_ = api_version.empty() ? "" : "/v" + api_version;
  engine_ = Engine::kUp;
  follow_events();
  soon(Duration::zero());
}

void OverlayDriver::engine_down() {
  engine_ = Engine::kDown;
  events_.cancel();
  call_.cancel();
  inspection_.cancel();
  unlisted_.clear();
  passing_ = false;
  answer(answering_);
  answer(asked_);
}

void OverlayDriver::follow_events() {
  HttpRequest request;
  const std::string filters =
      R"({"type":["network","container"],"event":["create","connect","disconnect","destroy",)"
      R"("remove","start","die","rename"]})";
  request.target = prefix_ + "/events?filters=" + percent_encode(filters);
  request.headers.add("Host", "docker");
  event_buffer_.clear();
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_data = [this](ByteView data) {
    event_buffer_ += as_text(data);
    size_t from = 0;
    for (size_t end; (end = event_buffer_.find('\n', from)) != std::string::npos; from = end + 1) {
      const std::string_view line = std::string_view(event_buffer_).substr(from, end - from);
      if (!concerns_networks(line)) continue;
      soon(kSettleNews);
      if (std::string id = reattached_container(line, engine_networks_); !id.empty()) {
        unlisted_.push_back(std::move(id));
        if (unlisted_.size() == 1) await_listing();
      }
    }
    event_buffer_.erase(0, from);
    if (event_buffer_.size() > kMaxEventLine) event_buffer_.clear();
  };
  callbacks.on_end = [](const Status&) {};  // the engine's other listener tells when it is back
  callbacks.on_head = [](const HttpResponseHead&) {};
  events_ = client_.stream(std::move(request), {}, std::move(callbacks));
}

/// Docker lists a container's new networks only once it has synced them to disk, after the event.
/// An inspection waits for that.
void OverlayDriver::await_listing() {
  inspection_ = client_.request(made("GET", "/containers/" + unlisted_.front() + "/json", ""), {},
                                [this](const Result<HttpResponse>&) {
                                  unlisted_.pop_front();
                                  soon(kSettleNews);
                                  if (!unlisted_.empty()) await_listing();
                                });
}

void OverlayDriver::news_of_kernel() {
  bool ours = false;
  bool others = false;
  const bool whole = news_.drain([&](const nlmsghdr& header, ByteView bytes) {
    if (header.nlmsg_type == RTM_NEWADDR) return;
    const bool link = header.nlmsg_type == RTM_NEWLINK || header.nlmsg_type == RTM_DELLINK;
    if (header.nlmsg_type == RTM_DELADDR || (link && is_overlay_device(link_name(bytes))))
      ours = true;
    else
      others = true;
  });
  if (ours || !whole) return soon(kSettleNews);
  if (others && !routes_look_.active()) routes_look_.start(kSettleNews);
}

bool OverlayDriver::look_at_routes() {
  const auto links = kernel_.links();
  if (!links) return false;
  const auto routes = kernel_.routes(*links, address_);
  if (!routes) return false;
  const auto diverted_before = diverted_;
  if (wanted_) diverted_ = kernel_.exempt(*wanted_);
  if (routes_ && routes_->routes == routes->routes && routes_->mtu == routes->mtu)
    return diverted_ != diverted_before;
  routes_ = *routes;
  tell(*routes_);
  return true;
}

std::string OverlayDriver::overlap(const HostNetwork& network) const {
  if (const auto at = diverted_.find(network.subnet); at != diverted_.end())
    return "network " + network.name + ": " + at->second;
  if (!routes_) return {};
  const bool up = settled_.contains(network.id);
  for (const HostRoute& route : routes_->routes)
    // Of one that is up, its own route goes before wider ones. Docker brings the bridge of a
    // half-deleted network back at boot, without our alias.
    if (route.device != network.bridge && route.prefix.overlaps(network.subnet) &&
        (!up || route.prefix.bits >= network.subnet.bits))
      return "network " + network.name + ": its subnet " + network.subnet.text() +
             " overlaps this host's " + route.prefix.text() + " (" + route.device +
             "): remove that route, or recreate the network with another --subnet";
  return {};
}

void OverlayDriver::soon(Duration wait) {
  if (passing_) {
    again_ = true;
    return;
  }
  if (!look_.active()) look_.start(wait);
}

void OverlayDriver::tell(OverlayEvent event) {
  loop_.post([this, here = std::weak_ptr(here_), event = std::move(event)] {
    if (!here.expired()) on_event_(event);
  });
}

void OverlayDriver::tell_down(const std::string& id, const std::string& error) {
  troubled_ = troubled_ || !error.empty();
  const bool was_up = settled_.erase(id) != 0;
  std::string& told = told_[id];
  if (!was_up && told == error) return;
  told = error;
  tell(NetworkDown{id, error});
}

void OverlayDriver::tell_up(const std::string& id) {
  const auto at = settled_.find(id);
  if (at == settled_.end()) return;
  tell(NetworkUp{id, at->second.mtu, suffixed_.contains(at->second.name)});
  if (const auto told = told_.find(id); told != told_.end() && !told->second.empty())
    tell(NetworkTrouble{id, told->second});
}

void OverlayDriver::make(HostOverlay overlay) {
  bool whole = !wanted_.has_value() || overlay.evict;  // evicted() wants a pass even of nothing
  whole = whole || wanted_->unreadable != overlay.unreadable;
  std::set<std::string> before;
  if (wanted_)
    for (const HostNetwork& network : wanted_->networks) before.insert(network.id);
  wanted_ = std::move(overlay);
  std::set<std::string> ids;
  for (const HostNetwork& network : wanted_->networks) {
    ids.insert(network.id);
    // One that comes back may be about to be removed: it is up once the next pass says so.
    if (!before.contains(network.id)) {
      settled_.erase(network.id);
      told_.erase(network.id);
    }
    const auto at = settled_.find(network.id);
    // Going into the tunnels does not wait for Docker, which may hang.
    if (at != settled_.end() && at->second.source != network.source) {
      HostNetwork moved = at->second;
      moved.source = network.source;
      if (same_devices(moved, network)) {
        settle(network, moved.mtu);
        whole = true;
        continue;
      }
    }
    if (at == settled_.end() || !same_devices(at->second, network)) {
      whole = true;
      continue;
    }
    HostNetwork after = network;
    after.mtu = at->second.mtu;
    if (kernel_.change(at->second, after, links_))
      at->second = std::move(after);
    else
      whole = true;
  }
  for (const auto& [id, network] : settled_) whole = whole || !ids.contains(id);
  if (whole) soon(Duration::zero());
}

void OverlayDriver::look(std::function<void()> done) {
  asked_.push_back(std::move(done));
  if (engine_ == Engine::kDown) return answer(asked_);
  if (passing_)
    again_ = true;
  else
    look_.start(Duration::zero());
}

void OverlayDriver::answer(std::vector<std::function<void()>>& waiting) {
  for (std::function<void()>& done : std::exchange(waiting, {}))
    loop_.post([here = std::weak_ptr(here_), done = std::move(done)] {
      if (!here.expired()) done();
    });
}

// --- One pass ----------------------------------------------------------------------------------

HttpRequest OverlayDriver::made(std::string method, const std::string& path,
                                std::string body) const {
  HttpRequest request;
  request.method = std::move(method);
  request.target = prefix_ + path;
  request.headers.add("Host", "docker");
  if (!body.empty()) request.headers.add("Content-Type", "application/json");
  request.body = std::move(body);
  return request;
}

void OverlayDriver::ask(std::string method, const std::string& path, std::string body,
                        Answer then) {
  call_ = client_.request(made(std::move(method), path, std::move(body)), {},
                          [this, then = std::move(then)](const Result<HttpResponse>& answer) {
                            if (!answer) return finish(false);
                            then(*answer);
                          });
}

void OverlayDriver::pass() {
  look_at_routes();
  auto links = kernel_.links();
  if (engine_ != Engine::kUp || passing_) return;
  if (!links) return look_.start(kRetry);
  links_ = std::move(*links);
  retry_.stop();
  passing_ = true;
  again_ = false;
  troubled_ = false;
  leaving_.clear();
  answering_ = std::exchange(asked_, {});
  ask("GET", "/networks", "", [this](const HttpResponse& answer) {
    if (answer.status != 200) return finish(false);
    listed(answer.body);
  });
}

void OverlayDriver::listed(const std::string& body) {
  auto networks = engine_networks(body);
  if (!networks) return finish(false);
  engine_networks_ = std::move(*networks);
  suffixed_ = suffixed_names(body);
  to_make_.clear();
  to_remove_.clear();
  if (!wanted_) return list_containers();
  const bool in_swarm = has_swarm_networks(body);
  std::set<std::string> ids;
  for (const HostNetwork& network : wanted_->networks) {
    ids.insert(network.id);
    to_make_.push_back(network.id);
    if (in_swarm && std::ranges::count(engine_networks_, network.id, &EngineNetwork::id) == 0)
      suffixed_.insert(network.name);
  }
  std::erase_if(kept_out_, [&](const auto& one) { return !ids.contains(one.first); });
  for (const EngineNetwork& network : engine_networks_)
    if (is_obsolete(network, *wanted_)) to_remove_.push_back(network);
  next_network();
}

void OverlayDriver::next_network() {
  if (!to_remove_.empty()) {
    const EngineNetwork network = to_remove_.front();
    to_remove_.pop_front();
    return remove_network(network);
  }
  while (!to_make_.empty()) {
    const std::string id = to_make_.front();
    to_make_.pop_front();
    const auto at = std::ranges::find(wanted_->networks, id, &HostNetwork::id);
    if (at != wanted_->networks.end()) return make_network(*at);
  }
  remove_links();
  list_containers();
}

void OverlayDriver::make_network(const HostNetwork& network) {
  const auto refuse = [&](const std::string& error) {
    tell_down(network.id, error);
    next_network();
  };
  if (!network.fault.empty()) return refuse(network.fault);
  const auto at = std::ranges::find(engine_networks_, network.id, &EngineNetwork::id);
  if (at != engine_networks_.end() && at->slice != network.engine_range())
    return leave_slice(HostNetwork(network), EngineNetwork(*at));
  if (at == engine_networks_.end()) {
    const auto old = std::ranges::find_if(engine_networks_, [&](const EngineNetwork& one) {
      return overlay_name(one.name) == network.name || one.slice.overlaps(network.engine_range());
    });
    if (old != engine_networks_.end()) return wait_for_end(*old, network);
    kept_out_.erase(network.id);
    if (const std::string in_the_way = overlap(network); !in_the_way.empty())
      return refuse(in_the_way);
  }
  const bool bridge_gone = !links_.contains(network.bridge);
  if (auto made = kernel_.make_bridge(network, links_); !made) return refuse(made.error().message);
  if (at == engine_networks_.end()) return create(network);
  if (bridge_gone) settled_.erase(network.id);  // up anew, as whoever sets something on it is told
  settle(network, at->mtu);
  HostNetwork made = network;
  if (bridge_gone) rejoin(made, *at);
  if (!bridge_gone)
    std::erase_if(made.moves,
                  [&](const ContainerMove& move) { return !still_elsewhere(made.id, move); });
  if (!made.moves.empty()) return leave_and_connect(std::move(made), *at, 0);
  connect_moved(made);
}

void OverlayDriver::create(const HostNetwork& network) {
  ask("POST", "/networks/create", create_body(network, suffixed_.contains(network.name)),
      [this, id = network.id, name = network.name, mtu = network.mtu](const HttpResponse& answer) {
        if (answer.status != 201) tell_down(id, "network " + name + ": " + network_refusal(answer));
        const auto at = std::ranges::find(wanted_->networks, id, &HostNetwork::id);
        if (answer.status != 201 || at == wanted_->networks.end()) return next_network();
        settled_.erase(id);  // so that it is reported again: its name in Docker may have changed
        settle(*at, mtu);
        connect_moved(HostNetwork(*at));
      });
}

void OverlayDriver::settle(const HostNetwork& network, uint32_t mtu) {
  HostNetwork made = network;
  if (mtu != 0) made.mtu = mtu;
  // The pass has listed the links, and a change since then causes another pass.
  const auto is_listed = [&](const std::string& name) {
    return settled_.contains(network.id) && links_.contains(name) &&
           std::cmp_equal(links_.at(name).index, if_nametoindex(name.c_str()));
  };
  if (!is_listed(network.bridge) || !is_listed(network.port)) {
    auto links = kernel_.links();
    if (!links) return tell_down(network.id, links.error().message);
    links_ = std::move(*links);
  }
  if (auto port = kernel_.make_port(made, *wanted_, links_); !port)
    return tell_down(network.id, port.error().message);
  if (!is_listed(network.port))
    if (auto again = kernel_.links()) links_ = std::move(*again);
  if (auto settled = kernel_.settle(made, links_); !settled)
    return tell_down(network.id, settled.error().message);
  // Containers that are on it stay: only some of them may be out of reach.
  std::string in_the_way = overlap(made);
  const bool fresh = settled_.insert_or_assign(network.id, std::move(made)).second;
  if (std::string& told = told_[network.id]; fresh || told != in_the_way) {
    told = std::move(in_the_way);
    tell_up(network.id);
  }
}

/// Containers that are still on it keep it, and the kernel's part with it.
void OverlayDriver::remove_network(const EngineNetwork& network) {
  if (!wanted_->evict) return delete_network(network);
  std::vector<std::string> on_it;
  if (containers_)
    for (const HostContainer& container : *containers_)
      if (std::ranges::find(container.attachments, network.id, &Attachment::network) !=
          container.attachments.end())
        on_it.push_back(container.id);
  evict(network, std::move(on_it));
}

void OverlayDriver::delete_network(const EngineNetwork& network) {
  ask("DELETE", "/networks/" + percent_encode(network.engine_id), "",
      [this, network](const HttpResponse& answer) {
        if (answer.status == 204 || answer.status == 404) {
          std::erase_if(engine_networks_, [&](const EngineNetwork& one) {
            return one.engine_id == network.engine_id;
          });
          tell_down(network.id, "");
          told_.erase(network.id);
          remove_devices(bridge_name(network.id), port_name(network.id));
        } else {
          troubled_ = true;
        }
        next_network();
      });
}

/// The engine leaves them. After the host's start it has made them anew, without our alias.
void OverlayDriver::remove_devices(const std::string& bridge, const std::string& port) {
  for (const std::string& device : {bridge, port})
    if (const auto at = links_.find(device); at != links_.end()) {
      (void)kernel_.remove(at->second);
      links_.erase(at);
    }
}

/// Of networks that are not here any more.
void OverlayDriver::remove_links() {
  std::set<std::string> kept;
  for (const HostNetwork& network : wanted_->networks) kept.insert(network.id);
  for (const EngineNetwork& network : engine_networks_) kept.insert(network.id);
  for (const auto& [name, link] : links_) {
    if (!link.alias.starts_with(kAliasPrefix)) continue;
    if (kept.contains(link.alias.substr(kAliasPrefix.size()))) continue;
    if (!kernel_.remove(link)) troubled_ = true;
  }
}

void OverlayDriver::finish(bool good) {
  passing_ = false;
  evicted_ = good && !again_ && !troubled_ && wanted_ && wanted_->evict && engine_networks_.empty();
  answer(answering_);
  if (again_)
    soon(asked_.empty() ? kSettleNews : Duration::zero());
  else if (!good || troubled_)
    retry_.start(kRetry);
}

}  // namespace kith
