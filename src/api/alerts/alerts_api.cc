#include "api/alerts/alerts_api.h"

#include <algorithm>
#include <utility>

#include "alerts/delivery/alert_delivery.h"
#include "alerts/delivery/alert_state.h"
#include "api/error.h"
#include "api/exchange.h"
#include "api/health/faults.h"
#include "base/json.h"
#include "base/listed.h"
#include "failover/policy.h"
#include "projects/overview.h"
#include "state/action_record.h"

namespace kith {
namespace {

constexpr size_t kMaxReceiverSetting = 8 * alerts::kMaxAddressBytes;

void answer_alerts(const ExchangePtr& exchange, const Status& outcome) {
  if (outcome) return exchange->send_json(200, "{}");
  refuse_with(exchange, outcome.error());
}

Status no_such_receiver(const std::string& name) {
  if (Status valid = alerts::check_receiver_name(name); !valid) return valid;
  return fail(ErrorCode::kNotFound,
              "there is no receiver " + name + ". `kith alerts ls` lists them");
}

/// 0: there is none.
uint32_t receiver_version(const Cluster& cluster, const std::string& name) {
  uint32_t version = 0;
  for (const ReceiverSecret& one : receiver_secrets(cluster))
    if (one.name == name) version = one.version;
  return version;
}

Status may_add_receiver(const Cluster& cluster, const alerts::Receiver& receiver) {
  if (receiver_version(cluster, receiver.name) == 0 &&
      alert_receiver_count(cluster) >= alerts::kMaxReceivers)
    return fail(ErrorCode::kTooLarge, "there are " + std::to_string(alerts::kMaxReceivers) +
                                          " receivers already. Remove one with `kith alerts rm`");
  return {};
}

/// The oldest first, so that an interruption brings no old setting back.
void remove_receiver_versions(Cluster& cluster, const ExchangePtr& exchange,
                              const std::string& name, uint32_t up_to) {
  for (const ReceiverSecret& one : receiver_secrets(cluster))
    if (one.name == name && one.version <= up_to)
      return cluster.remove_data(DataKind::kSecret, one.doc->id,
                                 [&cluster, exchange, name, up_to](const Status& removed) {
                                   if (!removed) return answer_alerts(exchange, removed);
                                   remove_receiver_versions(cluster, exchange, name, up_to);
                                 });
  answer_alerts(exchange, {});
}

/// The one of `subjects` with that name, and with the query's kind if it has one.
Result<alerts::Mute> choose_subject(std::vector<alerts::Mute> subjects, const ExchangePtr& exchange,
                                    const std::string& name, const Error& none) {
  const std::string kind = query_of(exchange, "kind");
  if (!kind.empty() && kind != alerts::kOfHost && kind != alerts::kOfProject)
    return fail(ErrorCode::kInvalid, "kind: '" + kind + "' is neither host nor project");
  std::erase_if(subjects, [&](const alerts::Mute& one) { return one.name != name; });
  if (subjects.empty()) return fail(none);
  const std::string other = subjects.front().kind;
  std::erase_if(subjects, [&](const auto& one) { return !kind.empty() && one.kind != kind; });
  if (subjects.empty())
    return fail(ErrorCode::kNotFound, name + " is a " + other + " here, and no " + kind);
  if (subjects.front().kind != subjects.back().kind)
    return fail(ErrorCode::kInvalid, name + " is a host and a project. Write `--node " + name +
                                         "` or `-p " + name + "`");
  return subjects.front();
}

/// An agent of 0.6.0 would go on sending.
Status all_senders_mute(std::span<const NodeEntry> nodes) {
  std::vector<std::string> older;
  for (const NodeEntry& node : nodes)
    if (!node.self && is_reachable(node.view) && !node.view.witness && node.info &&
        std::ranges::count(node.info->capabilities.features, "alert-mutes") == 0)
      older.push_back(node.view.name);
  if (older.empty()) return {};
  return fail(ErrorCode::kConflict,
              "an older kith would still send these alerts. Upgrade kith on " + listed(older));
}

void store_mute(Cluster& cluster, const ExchangePtr& exchange, alerts::Mute mute, Duration length) {
  const WallTime now = read_now().wall;
  mute.from = now;
  mute.until = {now.ms + length / std::chrono::milliseconds(1)};
  const auto records = cluster.actions(alerts::kMuteAction);
  const auto record = alerts::mute_record(mute, cluster.self(), records, now);
  if (!record) return refuse_with(exchange, record.error());
  cluster.write_action(record->name, record->body, [exchange, mute](const Status& stored) {
    if (!stored) return refuse_with(exchange, stored.error());
    exchange->send_json(200, dump(mute_json(mute)));
  });
  // Another host may be writing its own anew.
  const alerts::Site site = alert_site(cluster);
  for (const ActionRecord& old : alerts::spent_mutes(records, now))
    if (old.host == site.self ? old.name != record->name : site.find(old.host) == nullptr)
      cluster.remove_action(old.name, old.host, [](const Status&) {});
}

}  // namespace

AlertsApi::AlertsApi(Loop& loop, Cluster& cluster)
    : cluster_(cluster),
      delivery_(std::make_unique<AlertDelivery>(
          loop, cluster, [&cluster](WallTime now, std::span<const Symptom> probed) {
            return current_faults(cluster, Audience::kPublic, now, probed);
          })) {}

AlertsApi::~AlertsApi() = default;

void AlertsApi::list(const ExchangePtr& exchange) const {
  exchange->send_json(200, dump(receivers_json(cluster_)));
}

void AlertsApi::put(const ExchangePtr& exchange, const std::string& name) {
  exchange->collect(kMaxReceiverSetting, [this, exchange, name](const Bytes& setting) {
    auto receiver = alerts::parse_receiver(name, as_text(setting));
    if (!receiver) return answer_alerts(exchange, fail(receiver.error()));
    if (const Status allowed = may_add_receiver(cluster_, *receiver); !allowed)
      return answer_alerts(exchange, allowed);
    receiver->tested_by.clear();
    if (const std::string* wanted = exchange->request().query_value("test");
        wanted != nullptr && *wanted == "0")
      return store(exchange, *receiver);
    receiver->tested_by = cluster_.self().hex();
    delivery_->send_test(*receiver, [this, exchange, to = *receiver](Status outcome) {
      if (outcome) return store(exchange, to);
      outcome.error().message += ". Nothing was changed. To add it anyway, use --no-test";
      answer_alerts(exchange, outcome);
    });
  });
}

void AlertsApi::store(const ExchangePtr& exchange, const alerts::Receiver& receiver) {
  const std::string& name = receiver.name;
  const uint32_t old = receiver_version(cluster_, name);
  cluster_.create_data(DataKind::kSecret,
                       std::string(kReceiverPrefix) + name + "." + std::to_string(old + 1), {},
                       to_base64(as_bytes(to_setting(receiver))), {},
                       [&cluster = cluster_, exchange, name, old](const Result<std::string>& id) {
                         if (!id) return answer_alerts(exchange, fail(id.error()));
                         remove_receiver_versions(cluster, exchange, name, old);
                       });
}

void AlertsApi::remove(const ExchangePtr& exchange, const std::string& name) {
  const uint32_t version = receiver_version(cluster_, name);
  if (version == 0) return answer_alerts(exchange, no_such_receiver(name));
  remove_receiver_versions(cluster_, exchange, name, version);
}

void AlertsApi::test(const ExchangePtr& exchange, const std::string& name) {
  for (const alerts::Receiver& to : alert_site(cluster_).receivers)
    if (to.name == name) return delivery_->send_test(to, std::bind_front(answer_alerts, exchange));
  answer_alerts(exchange, no_such_receiver(name));
}

void AlertsApi::mute(const ExchangePtr& exchange, const std::string& name) {
  const auto length = alerts::parse_mute_time(query_of(exchange, "for"));
  if (!length) return refuse_with(exchange, length.error());
  const std::vector<NodeEntry> nodes = cluster_.nodes();
  const NamedProjects projects = named_projects(cluster_.services());
  std::vector<alerts::Mute> subjects;
  subjects.reserve(nodes.size() + projects.size());
  for (const NodeEntry& node : nodes) subjects.push_back({alerts::kOfHost, node.view.name});
  for (const auto& [project, services] : projects)
    subjects.push_back({alerts::kOfProject, project});
  const auto subject =
      choose_subject(std::move(subjects), exchange, name, no_such_subject(name, projects, nodes));
  if (!subject) return refuse_with(exchange, subject.error());
  if (const Status holds = all_senders_mute(nodes); !holds) return answer_alerts(exchange, holds);
  store_mute(cluster_, exchange, *subject, *length);
}

void AlertsApi::unmute(const ExchangePtr& exchange, const std::string& name) {
  const auto subject = choose_subject(
      alerts::mutes_in_force(cluster_.actions(alerts::kMuteAction), read_now().wall), exchange,
      name, {ErrorCode::kNotFound, "'" + name + "' is not muted. `kith status` lists the mutes"});
  if (!subject) return refuse_with(exchange, subject.error());
  store_mute(cluster_, exchange, *subject, {});
}

}  // namespace kith
