#include "alerts/delivery/alert_state.h"

#include <algorithm>
#include <charconv>
#include <tuple>

#include "base/json.h"
#include "base/time_text.h"
#include "failover/policy.h"
#include "state/action_record.h"

namespace kith {
namespace {

std::map<std::string, Result<alerts::Receiver>> newest_receivers(const Cluster& cluster) {
  std::map<std::string, Result<alerts::Receiver>> out;
  for (const ReceiverSecret& secret : receiver_secrets(cluster)) {
    const Bytes setting = from_base64(secret.doc->data).value_or(Bytes());
    auto receiver = alerts::parse_receiver(secret.name, as_text(setting));
    if (receiver) receiver->id = secret.doc->id;
    out.insert_or_assign(secret.name, std::move(receiver));
  }
  return out;
}

struct ReceiverState {
  alerts::Receiver receiver;
  alerts::Delivery delivery = {};
};

std::vector<ReceiverState> receiver_states(const Cluster& cluster, const alerts::Site& site,
                                           const alerts::Records& records) {
  const alerts::Incidents incidents = alerts::merged(records);
  std::vector<ReceiverState> out;
  for (const auto& [name, receiver] : newest_receivers(cluster)) {
    ReceiverState& state =
        out.emplace_back(ReceiverState{receiver.value_or(alerts::Receiver{name})});
    if (receiver)
      state.delivery = alerts::delivery_to(*receiver, records, incidents, site.hosts);
    else
      state.delivery.error = "its setting is unreadable";
  }
  return out;
}

bool lacks_curl(const alerts::Host& host, const alerts::Records& records) {
  return records.contains(host.id) && !records.at(host.id).has_curl;
}

/// For a receiver that other hosts can deliver to.
void add_failing_hosts(const alerts::Receiver& to, const alerts::Site& site,
                       const alerts::Records& records, std::vector<Symptom>& out) {
  for (const alerts::Host& host : site.hosts) {
    const alerts::Access access = access_of(host.id, to, records);
    if (access.last.accepted() || lacks_curl(host, records)) continue;
    // A connection that has worked is likely to return with the uplink. A refusal does not pass.
    const bool worked = access.proof != alerts::Access::Proof::kNone &&
                        access.last.kind == alerts::Outcome::Kind::kUnreachable;
    out.push_back({.code = alerts::kCannotAlert,
                   .subject = host.name + "/" + to.name,
                   .text = host.name + " cannot deliver to " + to.name + ": " + access.last.error +
                           ". Fix that on " + host.name + ", then run `kith alerts test --node " +
                           host.name + " " + to.name + "`.",
                   .output = access.last.answer,
                   .host = host.name,
                   .urgency = worked ? Urgency::kPassing : Urgency::kLasting});
  }
}

Json host_access_json(const alerts::Host& host, const alerts::Receiver& to,
                      const alerts::Records& records) {
  using enum alerts::Access::Proof;
  const alerts::Access access = access_of(host.id, to, records);
  const std::string error = lacks_curl(host, records) ? "curl is not installed" : access.last.error;
  return {{"name", host.name},
          {"state", !host.reachable              ? "down"
                    : !error.empty()             ? "failing"
                    : access.proof == kDelivered ? "delivered"
                    : access.proof == kConnected ? "connected"
                                                 : "untested"},
          {"error", error},
          {"answer", access.last.answer}};
}

}  // namespace

std::vector<ReceiverSecret> receiver_secrets(const Cluster& cluster) {
  std::vector<ReceiverSecret> out;
  for (const DataEntry& entry : cluster.data(DataKind::kSecret)) {
    if (!entry.doc->name.starts_with(kReceiverPrefix)) continue;
    const std::string rest = entry.doc->name.substr(kReceiverPrefix.size());
    const size_t dot = rest.find('.');
    uint32_t version = 0;
    if (dot != rest.npos)
      std::from_chars(rest.data() + dot + 1, rest.data() + rest.size(), version);
    if (version != 0) out.push_back({rest.substr(0, dot), version, entry.doc});
  }
  std::ranges::sort(out, {},
                    [](const ReceiverSecret& one) { return std::tie(one.name, one.version); });
  return out;
}

alerts::Site alert_site(const Cluster& cluster, std::string cluster_name) {
  alerts::Site out{std::move(cluster_name), cluster.self(), {}, {}};
  for (const NodeEntry& node : cluster.nodes())
    out.hosts.push_back({node.view.id, node.view.name, is_reachable(node.view), node.view.witness});
  for (const auto& [name, receiver] : newest_receivers(cluster))
    if (receiver) out.receivers.push_back(*receiver);
  return out;
}

alerts::Records alert_records(const Cluster& cluster) {
  alerts::Records out;
  for (const ActionRecord& record : cluster.actions(alerts::kRecordName))
    out[record.host] = alerts::record_from_json(record.body);
  return out;
}

size_t alert_receiver_count(const Cluster& cluster) {
  return newest_receivers(cluster).size();
}

std::vector<Symptom> alert_symptoms(const Cluster& cluster) {
  if (receiver_secrets(cluster).empty()) return {};
  const alerts::Site site = alert_site(cluster);
  const alerts::Records records = alert_records(cluster);
  std::vector<Symptom> out;
  for (const auto& [to, delivery] : receiver_states(cluster, site, records))
    if (!delivery.error.empty())
      out.push_back({.code = alerts::kUndelivered,
                     .subject = to.name,
                     .text = std::string(to.is_heartbeat() ? "Heartbeats" : "Alerts") +
                             " cannot be delivered to " + to.name + ": " + delivery.error +
                             ". Check it with `kith alerts test " + to.name +
                             "`, or replace it as `kith alerts add --help` shows.",
                     .output = delivery.answer});
    else
      add_failing_hosts(to, site, records, out);
  for (const alerts::Host& host : site.hosts)
    if (lacks_curl(host, records))
      out.push_back(
          {.code = alerts::kNoCurl,
           .subject = host.name,
           .text = host.name + " cannot send alerts, because it has no curl. Install curl there.",
           .host = host.name});
  return out;
}

Json receivers_json(const Cluster& cluster) {
  const alerts::Site site = alert_site(cluster);
  const alerts::Records records = alert_records(cluster);
  const auto states = receiver_states(cluster, site, records);
  const bool undelivered = std::ranges::any_of(states, [](const ReceiverState& one) {
    return !one.receiver.is_heartbeat() && !one.delivery.error.empty();
  });
  Json out = Json::array();
  for (const auto& [to, delivery] : states) {
    const bool beats = to.is_heartbeat();
    Json senders = Json::array();
    for (const NodeId& host : delivery.senders) senders.push_back(site.find(host)->name);
    Json hosts = Json::array();
    bool degraded = false;
    for (const alerts::Host& host : site.hosts)
      if (!host.only_votes &&
          hosts.emplace_back(host_access_json(host, to, records)).at("state") == "failing")
        degraded = true;
    const char* state = !delivery.error.empty() ? "failing"
                        : beats && undelivered  ? "withheld"
                        : delivery.waiting != 0 ? "sending"
                        : degraded              ? "degraded"
                                                : "ok";
    const bool dated = !beats && delivery.delivered != WallTime{};
    out.push_back({{"name", to.name},
                   {"format", to_string(to.format)},
                   {beats ? "every_ms" : "delay_ms",
                    (beats ? to.every : site.delay()) / std::chrono::milliseconds(1)},
                   {"state", state},
                   {"error", delivery.error},
                   {"answer", delivery.answer},
                   {"waiting", delivery.waiting},
                   {"delivered", dated ? Json(rfc3339(delivery.delivered)) : Json()},
                   {"senders", senders},
                   {"hosts", hosts}});
  }
  return out;
}

Json mute_json(const alerts::Mute& mute) {
  return {{"kind", mute.kind},
          {"name", mute.name},
          {"from", rfc3339(mute.from)},
          {"until", rfc3339(mute.until)}};
}

}  // namespace kith
