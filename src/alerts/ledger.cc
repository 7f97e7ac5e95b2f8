#include "alerts/ledger.h"

#include <algorithm>
#include <tuple>

#include "base/json.h"
#include "state/action_record.h"
#include "state/json_read.h"

namespace kith::alerts {
namespace {

using json_read::Value;

constexpr int64_t kMaxCount = Incident::kEnd;
constexpr int64_t kMaxTimeMs = int64_t{1} << 43;  // a difference fits a Duration

Json incident_json(const IncidentId& id, const Incident& one) {
  Json out = {{"key", id.key},      {"episode", id.episode}, {"state", one.state},
              {"flaps", one.flaps}, {"began", one.began.ms}, {"changed", one.changed.ms}};
  if (one.state == Incident::State::kDone) return out;
  out.update({{"kind", one.kind},
              {"revision", one.revision},
              {"reminder", one.reminder},
              {"witness", one.witness.hex()},
              {"reach", one.reach},
              {"code", one.code},
              {"host", one.host},
              {"title", one.title},
              {"details", one.details},
              {"harms", one.harms},
              {"since", one.since.ms},
              {"exempt", one.exempt}});
  for (const auto& [receiver, step] : one.told)
    out["told"].push_back({{"to", receiver}, {"step", step}});
  return out;
}

void read_incident(const Value& json, Incidents& out) {
  IncidentId id;
  Incident one;
  if (!json["key"].read(id.key) || !json["episode"].read_number(id.episode, 1, kMaxCount) ||
      !json["state"].read_number(one.state, 0, static_cast<int64_t>(Incident::State::kDone)))
    return;
  json["kind"].read_number(one.kind, 0, static_cast<int64_t>(Incident::Kind::kEvent));
  json["revision"].read_number(one.revision, 1, kMaxCount);
  json["reminder"].read(one.reminder);
  if (std::string witness; json["witness"].read(witness))
    one.witness = NodeId::from_hex(witness).value_or(NodeId{});
  json["reach"].read_number(one.reach, 0, kMaxCount);
  json["flaps"].read_number(one.flaps, 0, kMaxCount);
  json["code"].read(one.code);
  json["exempt"].read(one.exempt);
  json["host"].read(one.host);
  json["title"].read(one.title);
  json["details"].read(one.details);
  json["began"].read_number(one.began.ms, 0, kMaxTimeMs);
  json["changed"].read_number(one.changed.ms, 0, kMaxTimeMs);
  if (one.state != Incident::State::kDone) one.since = one.began;
  json["since"].read_number(one.since.ms, 0, kMaxTimeMs);
  json["harms"].for_each([&](const Value& harm) {
    if (uint32_t hash = 0; harm.read_number(hash, 0, kMaxCount)) one.harms.insert(hash);
  });
  json["told"].for_each([&](const Value& told) {
    if (std::string to; told["to"].read(to)) told["step"].read_number(one.told[to], 0, kMaxCount);
  });
  out[id] = std::move(one);
}

}  // namespace

bool is_host_failure(std::string_view code) {
  return code == kHostDown || code == "host_left" || code == "docker_down";
}

bool Incident::known_to(const std::string& receiver) const {
  return told.contains(receiver) && told.at(receiver) != 0;
}

bool Incident::known() const {
  return std::ranges::any_of(told, [](const auto& one) { return one.second != 0; });
}

bool Incident::owed_to(const std::string& receiver) const {
  if (state == State::kHeld || state == State::kDone || receiver == exempt) return false;
  if (state == State::kWithdrawn && !known_to(receiver)) return false;
  // A new receiver hears only of what still lasts.
  return told.contains(receiver) ? told.at(receiver) < step() : state == State::kOpen;
}

void Incident::merge(const Incident& other) {
  const auto precedence = [](const Incident& one) {
    return std::tie(one.state, one.revision, one.reach, one.details, one.witness, one.changed,
                    one.since);
  };
  auto all = told;
  for (const auto& [receiver, step] : other.told) all[receiver] = std::max(all[receiver], step);
  if (precedence(other) > precedence(*this)) *this = other;
  if (state != State::kDone) told = std::move(all);
}

std::string to_json(const Record& record) {
  Json out = {{"curl", record.has_curl}};
  for (const auto& [receiver, one] : record.attempts)
    out["attempts"].push_back({{"to", receiver},
                               {"number", one.number},
                               {"failures", one.failures},
                               {"error", one.error},
                               {"answer", one.answer},
                               {"delivered", one.delivered.ms}});
  for (const auto& [receiver, one] : record.access)
    out["access"].push_back({{"to", receiver},
                             {"setting", one.setting},
                             {"proof", one.proof},
                             {"refuses_probes", one.refuses_probes},
                             {"outcome", one.last.kind},
                             {"error", one.last.error},
                             {"answer", one.last.answer}});
  Json& list = out["incidents"] = Json::array();
  for (const bool done : {false, true})
    for (const auto& [id, one] : record.incidents)
      if ((one.state == Incident::State::kDone) == done) list.push_back(incident_json(id, one));

  size_t size = dump_sorted(out).size();
  for (size_t i = list.size(); size > kMaxActionBody && i-- > 0;) {
    size -= list[i].value("details", "").size();
    list[i].erase("details");
  }
  for (; size > kMaxActionBody && !list.empty(); list.erase(list.size() - 1))
    size -= dump_sorted(list.back()).size();
  return dump_sorted(out);
}

Record record_from_json(std::string_view body) {
  Record out;
  const auto json = parse_object(body);
  if (!json) return out;
  json_read::Fault ignored;
  const Value top(&*json, "", ignored);
  top["curl"].read(out.has_curl);
  top["incidents"].for_each([&](const Value& one) { read_incident(one, out.incidents); });
  top["attempts"].for_each([&](const Value& one) {
    std::string to;
    if (!one["to"].read(to)) return;
    Attempt& attempt = out.attempts[to];
    one["number"].read_number(attempt.number, 0, kMaxCount);
    one["failures"].read_number(attempt.failures, 0, kMaxCount);
    one["error"].read(attempt.error);
    one["answer"].read(attempt.answer);
    one["delivered"].read_number(attempt.delivered.ms, 0, kMaxTimeMs);
  });
  top["access"].for_each([&](const Value& one) {
    std::string to;
    if (!one["to"].read(to)) return;
    Access& access = out.access[to];
    one["setting"].read(access.setting);
    one["refuses_probes"].read(access.refuses_probes);
    one["proof"].read_number(access.proof, 0, static_cast<int64_t>(Access::Proof::kDelivered));
    one["outcome"].read_number(access.last.kind, 0,
                               static_cast<int64_t>(Outcome::Kind::kThrottled));
    one["error"].read(access.last.error);
    one["answer"].read(access.last.answer);
  });
  return out;
}

Access access_of(const NodeId& host, const Receiver& to, const Records& records) {
  const auto record = records.find(host);
  if (record == records.end()) return {};
  const auto found = record->second.access.find(to.name);
  const bool present = found != record->second.access.end() && found->second.setting == to.id;
  return present ? found->second : Access{};
}

Incidents merged(const Records& records) {
  Incidents out;
  for (const auto& [host, record] : records)
    for (const auto& [id, one] : record.incidents)
      if (const auto [at, fresh] = out.try_emplace(id, one); !fresh) at->second.merge(one);
  return out;
}

Delivery delivery_to(const Receiver& receiver, const Records& records, const Incidents& incidents,
                     std::span<const Host> hosts) {
  static const Record kNone;
  Delivery out;
  std::set<std::pair<uint32_t, NodeId>> failed;
  for (const Host& host : hosts) {
    const Record& record = records.contains(host.id) ? records.at(host.id) : kNone;
    const auto found = record.attempts.find(receiver.name);
    const Attempt attempt = found == record.attempts.end() ? Attempt{} : found->second;
    out.delivered = std::max(out.delivered, attempt.delivered);
    if (!host.reachable || host.only_votes || !record.has_curl) continue;
    if (attempt.number > out.last.number) out.last = attempt;
    if (attempt.error.empty())
      out.senders.push_back(host.id);
    else
      failed.emplace(attempt.number, host.id);
  }
  out.senders = rank_hosts(kRecordName, std::move(out.senders));
  for (const auto& [number, host] : failed) out.senders.push_back(host);
  out.failed_senders = failed.size();
  if (!receiver.is_heartbeat())
    out.waiting = std::ranges::count_if(
        incidents, [&](const auto& one) { return one.second.owed_to(receiver.name); });

  const auto last = [&](const NodeId& host) { return access_of(host, receiver, records).last; };
  if (out.senders.empty())
    out.error = "no reachable host has curl";
  else if (receiver.is_heartbeat() ? failed.size() == out.senders.size()
                                   : out.waiting != 0 && out.last.failures >= out.senders.size())
    std::tie(out.error, out.answer) = std::tie(out.last.error, out.last.answer);
  else if (std::ranges::none_of(out.senders,
                                [&](const NodeId& host) { return last(host).accepted(); }))
    std::tie(out.error, out.answer) =
        std::pair(last(out.senders[0]).error, last(out.senders[0]).answer);
  return out;
}

}  // namespace kith::alerts
