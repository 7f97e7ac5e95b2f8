#pragma once

// The alerts' settings and state, read from the documents. Every host gives the same answers.

#include <string>
#include <vector>

#include "alerts/message.h"
#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "report/symptom.h"

namespace kith {

/// The secret `kith-alert-NAME.VERSION`. A change adds a version before it removes the older ones.
struct ReceiverSecret {
  std::string name;
  uint32_t version = 0;
  std::shared_ptr<const DataDoc> doc;
};
constexpr std::string_view kReceiverPrefix = "kith-alert-";
/// By name, then version.
[[nodiscard]] std::vector<ReceiverSecret> receiver_secrets(const Cluster& cluster);

/// With the newest version of each receiver.
[[nodiscard]] alerts::Site alert_site(const Cluster& cluster, std::string cluster_name = {});
[[nodiscard]] alerts::Records alert_records(const Cluster& cluster);

/// With heartbeats.
[[nodiscard]] size_t alert_receiver_count(const Cluster& cluster);
[[nodiscard]] std::vector<Symptom> alert_symptoms(const Cluster& cluster);
/// GET /kith/v1/alerts
[[nodiscard]] Json receivers_json(const Cluster& cluster);
[[nodiscard]] Json mute_json(const alerts::Mute& mute);

}  // namespace kith
