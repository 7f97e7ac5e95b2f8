#include "alerts/delivery/writer_watch.h"

#include "cluster/cluster_storage.h"
#include "failover/input.h"
#include "failover/outside_writers.h"

namespace kith {
namespace {

std::vector<Symptom> second_instances(Cluster& cluster, StorageAnswer answer) {
  const auto remembered = cluster.storage()->remembered();
  if (const auto own = remembered.find(cluster.self()); own != remembered.end())
    for (const auto& [item, kept] : own->second->items) answer.items[item] = {kept.presence};
  const SurveyedHost host{cluster.self(), cluster.status().node_name, answer};
  const FailoverInput placement = cluster.storage()->placement();
  std::vector<Symptom> out;
  for (const Reason& reason : outside_writers(host, data_owners(placement.storage, placement.plan)))
    if (is_second_instance(reason))
      out.push_back({.code = std::string(reason.name()),
                     .subject = reason.slot.service,
                     .text = reason.text(),
                     .service = reason.slot.service,
                     .local = true});
  return out;
}

}  // namespace

const std::vector<Symptom>& WriterWatch::symptoms(Cluster& cluster, Instant now) {
  if (now < next_ || cluster.storage() == nullptr) return *found_;
  next_ = now + kInterval;
  // While Docker does not answer, the last finding stands.
  cluster.storage()->probe({.items = {}, .users = true},
                           [&cluster, weak = std::weak_ptr(found_)](Result<StorageAnswer> answer) {
                             if (const auto found = weak.lock(); found && answer)
                               *found = second_instances(cluster, std::move(*answer));
                           });
  return *found_;
}

}  // namespace kith
