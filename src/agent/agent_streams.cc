// Agent: the byte streams that the Node asks for, and those it is asked by.

#include <utility>

#include "agent/address_watch.h"
#include "agent/agent.h"
#include "agent/host_address.h"

namespace kith {
namespace {

constexpr Duration kConnectTime = std::chrono::seconds(3);
constexpr Duration kLinger = std::chrono::seconds(30);
/// Behind a tunnel somebody may read page by page, and would take a cut for the end.
constexpr int kPatientTurns = 120;

}  // namespace

void Agent::carry_out(const StreamOpen& open) {
  wires_[open.stream];
  if (is_address(open.to.host)) {
    connect_to(open.stream, open.to);
    return;
  }
  resolver_.lookup(open.to.host, [this, stream = open.stream,
                                  port = open.to.port](Result<std::vector<std::string>> hosts) {
    if (!wires_.contains(stream)) return;
    if (hosts)
      connect_to(stream, {hosts->front(), port});
    else
      lost(stream, hosts.error());
  });
}

void Agent::connect_to(uint64_t stream, const Endpoint& to) {
  if (address_watch_->holds_back(to.host))
    return lost(stream, {ErrorCode::kUnavailable, "this host is about to take its address there"});
  wires_[stream].connecting = connect(loop_, StreamAddress::at(to), kConnectTime,
                                      [this, stream](Result<ByteStream> connected) {
                                        const auto at = wires_.find(stream);
                                        if (at == wires_.end()) return;
                                        if (!connected) {
                                          lost(stream, connected.error());
                                          return;
                                        }
                                        std::vector<Bytes> waiting = std::move(at->second.waiting);
                                        attach(stream, std::move(*connected));
                                        for (Bytes& bytes : waiting)
                                          wires_[stream].stream.write(std::move(bytes));
                                        node_->stream_connected(stream, wake(), effects_);
                                        soon();
                                      });
}

void Agent::attach(uint64_t stream, ByteStream bytes) {
  Wire& wire = wires_[stream];
  wire.stream = std::move(bytes);
  StreamHandlers handlers;
  handlers.on_data = [this, stream](ByteView data) {
    node_->stream_data(stream, data, wake(), effects_);
    soon();
  };
  handlers.on_end = [this, stream] { lost(stream, {ErrorCode::kUnavailable, "closed"}); };
  handlers.on_close = [this, stream](const Error& why) { lost(stream, why); };
  handlers.on_drain = [this, stream] {
    if (const auto end = tunnel_ends_.find(stream); end != tunnel_ends_.end())
      end->second.stream.resume();
  };
  wire.stream.start(std::move(handlers));
}

void Agent::lost(uint64_t stream, const Error& why) {
  if (wires_.erase(stream) == 0) return;
  node_->stream_closed(stream, why, wake(), effects_);
  soon();
}

void Agent::carry_out(StreamWrite& write) {
  const auto at = wires_.find(write.stream);
  if (at == wires_.end()) return;
  if (!at->second.stream) return at->second.waiting.push_back(std::move(write.bytes));
  const bool room = at->second.stream.write(std::move(write.bytes));
  if (const auto end = tunnel_ends_.find(write.stream); !room && end != tunnel_ends_.end())
    end->second.stream.pause();
}

void Agent::carry_out(const StreamClose& close) {
  const auto at = wires_.find(close.stream);
  if (at == wires_.end()) return;
  ByteStream stream = std::move(at->second.stream);
  const bool tunnel = at->second.tunnel;
  wires_.erase(at);
  linger(std::move(stream), true, tunnel);
}

/// What is queued leaves before `stream` is closed. A peer whose bytes lie unread would be reset
/// by the close and lose what is on its way: `drain` reads on until it ends too. Not for ever.
void Agent::linger(ByteStream stream, bool drain, bool tunnel) {
  if (!stream || stream.queued() == 0) return;
  const uint64_t number = next_lingering_++;
  Lingering& one =
      lingering_.try_emplace(number, loop_, [this, number] { linger_on(number); }).first->second;
  one.stream = std::move(stream);
  one.ended = !drain;
  one.turns = tunnel ? kPatientTurns : 0;
  one.limit.start(kLinger);
  StreamHandlers handlers;
  handlers.on_data = [](ByteView) {};
  handlers.on_end = [this, number] { lingered(number, &Lingering::ended); };
  handlers.on_close = [this, number](const Error&) { forget_lingering(number); };
  one.stream.start(std::move(handlers));
  one.stream.resume();
  one.stream.write({}, [this, number] { lingered(number, &Lingering::written); });
  one.stream.shutdown();
}

void Agent::linger_on(uint64_t number) {
  const auto at = lingering_.find(number);
  if (at == lingering_.end()) return;
  if (at->second.stream.queued() == 0 || at->second.turns-- <= 0) return forget_lingering(number);
  at->second.limit.start(kLinger);
}

void Agent::lingered(uint64_t number, bool Lingering::*what) {
  const auto at = lingering_.find(number);
  if (at == lingering_.end()) return;
  at->second.*what = true;
  if (at->second.written && at->second.ended) forget_lingering(number);
}

/// Later, since a callback of its own may ask for it.
void Agent::forget_lingering(uint64_t number) {
  loop_.post([this, number] { lingering_.erase(number); });
}

}  // namespace kith
