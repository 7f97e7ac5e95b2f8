#include "api/alerts/alerts_api.h"

#include <algorithm>
#include <utility>

#include "alerts/delivery/alert_delivery.h"
#include "alerts/delivery/alert_state.h"
#include "api/error.h"
#include "api/exchange.h"
#include "api/health/faults.h"
#include "base/json.h"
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

}  // namespace kith
