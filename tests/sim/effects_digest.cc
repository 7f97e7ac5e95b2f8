#include "effects_digest.h"

#include <cinttypes>
#include <cstdio>
#include <cstdlib>

#include "failover/forecast.h"
#include "hash_fields.h"

namespace kith::sim {
namespace {

uint64_t hash_stream(const StreamCommand& command) {
  const auto* write = std::get_if<StreamWrite>(&command);
  return write != nullptr ? hash_all(write->stream, write->bytes.size()) : hash_of(command);
}

uint64_t hash_persist(const Persist& persist) {
  const auto& [documents, purged, conflicts, settled, horizon, last_stamp, meta] = persist.batch;
  uint64_t hash = hash_all(persist.id, documents, purged, conflicts, settled, horizon, last_stamp);
  for (const auto& [key, bytes] : meta)
    hash = hash_all(hash, key, key.starts_with(kAliveMeta) ? bytes.size() : hash_of(bytes));
  return hash;
}

}  // namespace

void EffectsDigest::mix(const char* kind, uint64_t hash, Instant now) {
  static const bool kTraced = std::getenv("KITH_SIM_TRACE") != nullptr;
  value_ = hash_all(value_, std::string_view(kind), hash, now);
  if (kTraced)
    std::printf("trace %.6f s n%zu %s %016" PRIx64 "\n",
                std::chrono::duration<double>(now.time_since_epoch()).count(), host_ + 1, kind,
                hash);
}

void EffectsDigest::add(const NodeEffects& effects, Instant now) {
  // A new kind of effect fails to compile here.
  const auto& [datagrams, streams, persists, tunnels, commands, images, copier, output, calls,
               overlay, names, traffic, paths, lost, floating, arp, lans, mesh, edits, attached,
               events, stop] = effects;
  for (const auto& one : datagrams) mix("datagram", hash_all(one.to, one.bytes.size()), now);
  for (const auto& one : streams) mix("stream", hash_stream(one), now);
  for (const auto& one : persists) mix("disk write", hash_persist(one), now);
  for (const auto& one : tunnels) mix("tunnel", hash_of(one), now);
  for (const auto& one : commands) mix("engine command", hash_of(one), now);
  for (const auto& one : images) mix("image command", hash_of(one), now);
  for (const auto& one : copier) mix("copier command", hash_of(one), now);
  for (const auto& one : calls) mix("operation call", one.id, now);
  if (output) mix("output orders", hash_of(output), now);
  if (overlay) mix("overlay", hash_of(overlay), now);
  if (names) mix("DNS addresses", hash_of(names), now);
  if (floating) mix("floating addresses", hash_of(floating), now);
  if (!arp.empty()) mix("ARP probes", hash_of(arp), now);
  if (lans) mix("LAN networks", hash_of(lans), now);
  if (mesh) mix("tunnels", hash_of(mesh), now);
  if (traffic) mix("traffic rules", hash_of(traffic), now);
  if (paths) mix("path tests", hash_of(paths), now);
  if (!lost.empty()) mix("lost addresses", hash_of(lost), now);
  for (const auto& [id, outcome] : edits) mix("edit result", hash_all(id, outcome), now);
  for (const auto& [id, outcome] : attached) mix("attachment", hash_all(id, outcome), now);
  for (const auto& one : events) mix("event", hash_of(one), now);
  if (stop) mix("stop", hash_of(stop), now);
}

void EffectsDigest::add_deadline(Instant deadline, Instant now) {
  mix("deadline", hash_of(deadline), now);
}

void EffectsDigest::add_answers(const Node& node, Now now) {
  mix("stores", hash_all(node.documents().root(), node.observed().root()), now.mono);
  mix("status", hash_of(node.status(now)), now.mono);
  for (const TaskRecord& task : node.tasks()) mix("task", hash_of(encode(task)), now.mono);
  mix("networks", hash_of(node.networks()), now.mono);
  for (const auto& [name, service] : node.catalog().services())
    mix("DNS answer", hash_of(node.name("tasks." + name, {})), now.mono);
}

void EffectsDigest::add_outlook(Node& node, const std::string& spec, Now now) {
  const StatusReport status = node.status(now);
  mix("warnings", hash_all(status.warnings, status.copies, status.copy_sets), now.mono);
  const FailoverInput input = node.failover_input();
  for (const auto& [name, one] : forecast_services(input))
    mix("forecast", hash_all(name, one.survival, one.critical_hosts, one.sentence()), now.mono);
  for (const auto& [name, service] : input.assignment.services)
    if (!service.slots.empty())
      mix("explanation", hash_of(node.explain(service.slots.front().slot)), now.mono);
  if (const auto previews = node.preview({&spec, 1}, {}))
    for (const ServicePreview& one : *previews)
      mix("preview", hash_all(one.hosts, one.reason, one.survival, one.after_loss, one.waits),
          now.mono);
}

}  // namespace kith::sim
