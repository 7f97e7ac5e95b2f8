// Agent: tunnels between the API servers of two nodes.

#include <algorithm>
#include <set>
#include <utility>

#include "agent/agent.h"
#include "base/hash.h"
#include "io/http.h"

namespace kith {

Result<ByteStream> Agent::reach(const NodeId& node) {
  auto ends = stream_pair(loop_);
  if (!ends) return fail(ends.error());
  const auto stream = node_->open_tunnel(node, wake(), effects_);
  soon();
  if (!stream) return fail(stream.error());
  tunnel_ends_[*stream].stream = std::move(ends->first);
  return std::move(ends->second);
}

void Agent::carry_out(TunnelNews& news) {
  if (news.what == TunnelNews::kAsked) return serve_tunnel(news.stream);
  const auto at = tunnel_ends_.find(news.stream);
  if (at == tunnel_ends_.end()) return;
  switch (news.what) {
    case TunnelNews::kAsked:
      return;
    case TunnelNews::kOpen:
      at->second.open = true;
      return read_tunnel(news.stream);
    case TunnelNews::kData:
      if (at->second.peer_ended) {  // it had said that this would not come
        node_->close_tunnel(news.stream, effects_);
        soon();
        return end_tunnel(news.stream);
      }
      if (at->second.stream.write(std::move(news.bytes))) return;
      if (const auto wire = wires_.find(news.stream); wire != wires_.end() && wire->second.stream)
        wire->second.stream.pause();
      return;
    case TunnelNews::kEnd:
      at->second.peer_ended = true;
      at->second.stream.shutdown();
      return tunnel_ended(news.stream);
    case TunnelNews::kGone:
      if (!at->second.open && !news.why.empty()) {  // whoever asks here is told why
        const std::string body = message_json(news.why);
        at->second.stream.write(
            "HTTP/1.1 503 Service Unavailable\r\nContent-Type: "
            "application/json\r\nConnection: close\r\nContent-Length: " +
            std::to_string(body.size()) + "\r\n\r\n" + body);
      }
      return end_tunnel(news.stream);
  }
}

/// A peer gets from this agent's API what a client at its socket does.
void Agent::serve_tunnel(uint64_t stream) {
  auto ends = stream_pair(loop_);
  if (!ends || !api_) {
    node_->close_tunnel(stream, effects_);
    return soon();
  }
  tunnel_ends_[stream].stream = std::move(ends->first);
  tunnel_ends_[stream].open = true;
  read_tunnel(stream);
  api_->serve(std::move(ends->second));
}

void Agent::read_tunnel(uint64_t stream) {
  if (const auto wire = wires_.find(stream); wire != wires_.end()) wire->second.tunnel = true;
  StreamHandlers handlers;
  handlers.on_data = [this, stream](ByteView bytes) {
    node_->tunnel_send(stream, bytes, effects_);
    soon();
  };
  handlers.on_end = [this, stream] {
    TunnelEnd& end = tunnel_ends_.at(stream);
    end.ended = true;
    // Who hung up takes no more either: the other side learns it by our close, not by an end that
    // it could take for a half-close.
    if (end.stream.peer_gone() && !end.peer_ended) {
      node_->close_tunnel(stream, effects_);
      soon();
      return end_tunnel(stream);
    }
    node_->tunnel_end(stream, effects_);
    soon();
    tunnel_ended(stream);
  };
  handlers.on_close = [this, stream](const Error&) {
    node_->close_tunnel(stream, effects_);
    soon();
    end_tunnel(stream);
  };
  handlers.on_drain = [this, stream] {
    if (const auto wire = wires_.find(stream); wire != wires_.end() && wire->second.stream)
      wire->second.stream.resume();
  };
  tunnel_ends_.at(stream).stream.start(std::move(handlers));
}

/// Once both sides have said all, nothing is left to wait for.
void Agent::tunnel_ended(uint64_t stream) {
  const TunnelEnd& end = tunnel_ends_.at(stream);
  if (!end.ended || !end.peer_ended) return;
  node_->close_tunnel(stream, effects_);
  soon();
  end_tunnel(stream);
}

void Agent::end_tunnel(uint64_t stream) {
  const auto at = tunnel_ends_.find(stream);
  if (at == tunnel_ends_.end()) return;
  ByteStream end = std::move(at->second.stream);
  tunnel_ends_.erase(at);
  linger(std::move(end), false, true);
}

/// The engines that an image may come from: of this one's kind, those that run it first, and in an
/// order of this host's own, so that many hosts that want one do not all ask the same.
std::vector<ImagePeer> Agent::image_peers(const std::string& image) {
  std::set<NodeId> running;
  for (const TaskRecord& task : tasks())
    if (task.image == image && task.state == TaskState::kRunning) running.insert(task.node);
  for (const auto& [name, service] : node_->catalog().services())  // or built it
    if (const auto pin =
            service->spec.image == image ? image_pin_of(service->spec_json) : std::nullopt)
      running.insert(pin->node);
  const std::vector<NodeEntry> all = nodes();
  const auto own = std::ranges::find_if(all, [](const NodeEntry& node) { return node.self; });
  if (own == all.end() || !own->info) return {};
  std::vector<std::pair<std::pair<bool, uint64_t>, const NodeEntry*>> ranked;
  for (const NodeEntry& node : all) {
    if (node.self || node.view.liveness != Liveness::kAlive || !node.info) continue;
    const EngineInfo& engine = node.info->engine;
    if (!engine.up || engine.os != own->info->engine.os ||
        engine.architecture != own->info->engine.architecture)
      continue;
    const uint64_t draw = stable_hash(self().hex() + node.view.id.hex());
    ranked.push_back({{!running.contains(node.view.id), draw}, &node});
  }
  std::ranges::sort(ranked);
  std::vector<ImagePeer> out;
  for (const auto& [rank, node] : ranked)
    out.push_back({node->view.name, [this, id = node->view.id] { return reach(id); }});
  return out;
}

void Agent::fetch_image(const std::string& image, const NodeId& from,
                        std::function<void(uint32_t percent)> told, Done done) {
  if (!docker_) {
    loop_.post([done = std::move(done)] { done(fail("this node has no engine")); });
    return;
  }
  std::string name = from.docker_id();
  for (const NodeEntry& node : nodes())
    if (node.view.id == from) name = node.view.name;
  docker_->fetch_image(
      image, {std::move(name), [this, from] { return reach(from); }},
      [told = std::move(told)](const std::string&, uint32_t percent) { told(percent); },
      [done = std::move(done)](const Result<std::string>& outcome) {
        done(outcome ? Status{} : Status{fail(outcome.error())});
      });
}

}  // namespace kith
