#include "failover/outside_writers.h"

#include <algorithm>
#include <utility>

#include "failover/storage_groups.h"
#include "state/daily_labels.h"
#include "state/image_pin.h"

namespace kith {
namespace {

/// `postgres`, from whichever registry.
std::string program_of(const std::string& image) {
  const std::string repository = ImageName::parse(image).repository;
  return repository.substr(repository.rfind('/') + 1);
}

bool is_compose_twin(const StorageUser& container, const DataOwner& owner) {
  std::string name = container.project + "_" + container.project_service;
  std::ranges::replace(name, '.', '-');
  return container.project == owner.stack && name == owner.name;
}

/// An unrelated project can have the same names, and even the same media folder.
bool has_folders_of(const StorageUser& container, const DataOwner& owner) {
  return std::ranges::all_of(owner.writes, [&](const StorageItem& item) {
    return item.kind != StorageItem::Kind::kPath || writes_into(container, item);
  });
}

std::string second_writer_advice(const StorageUser& container, const SurveyedHost& host,
                                 const DataOwner& owner, const StorageItem& item) {
  const bool both_run =
      host.shares(item) || std::ranges::any_of(host.answer.users, [&](const StorageUser& user) {
        return user.service == owner.name && (user.state == "running" || user.state == "paused");
      });
  if (!both_run) return "Stop it there with `docker stop " + container.name + "`";
  return "Two writers can corrupt that data, also by an orderly stop. Run `docker kill " +
         container.name + "` there and `" +
         (owner.stack.empty() ? "docker service update --force " + owner.name
                              : "kith restart -p " + owner.stack) +
         "`, then check the data";
}

}  // namespace

DataOwner data_owner(const ServiceSpec& spec, std::span<const StorageNeed> needs,
                     std::set<NodeId> hosts) {
  const auto stack = spec.labels.find("com.docker.stack.namespace");
  DataOwner out{
      spec.name, stack == spec.labels.end() ? "" : stack->second, spec.image, {}, std::move(hosts)};
  for (const StorageNeed& need : needs)
    if (need.writes && !need.system) out.writes.push_back(need.item);
  return out;
}

std::vector<DataOwner> data_owners(const StorageView& view, const StoragePlan& plan) {
  std::vector<DataOwner> out;
  for (const StorageView::Service& service : view.services) {
    const ServiceDoc& doc = *service.doc;
    if (doc.spec.labels.contains(kOneOffLabel) || service.needs->copies.unit) continue;
    std::set<NodeId> hosts;
    for (const StorageView::Task& task : service.tasks) hosts.insert(task.node);
    if (const CopySet* set = plan.copy_set_of({doc.name, 1, {}});
        set != nullptr && !set->host.none())
      hosts.insert(set->host);
    if (hosts.empty())
      for (const auto& [slot, home] : doc.homes) hosts.insert(home);
    DataOwner owner = data_owner(doc.spec, service.needs->items, std::move(hosts));
    for (const StorageNeed& need : service.needs->anonymous) owner.writes.push_back(need.item);
    if (!owner.writes.empty()) out.push_back(std::move(owner));
  }
  return out;
}

bool SurveyedHost::shares(const StorageItem& item) const {
  const auto facts = answer.items.find(item);
  return facts != answer.items.end() && facts->second.presence == Presence::kShared;
}

bool writes_into(const StorageUser& container, const StorageItem& item) {
  return std::ranges::any_of(container.writes, [&](const StorageItem& mounted) {
    return mounted.kind == item.kind && path_within(mounted.name, item.name);
  });
}

Reason judge_container(const StorageUser& container, const SurveyedHost& host,
                       const DataOwner& owner, const StorageItem& item) {
  const std::string& state = container.state;
  if (!container.service.empty() ||
      (state != "running" && state != "paused" && state != "restarting"))
    return {};
  const auto reason = [&](ReasonCode code) {
    return Reason{code,
                  {owner.name, 0, {}},
                  host.name,
                  {container.name, owner.name, second_writer_advice(container, host, owner, item)},
                  item};
  };
  const bool twin = is_compose_twin(container, owner);
  if (!writes_into(container, item)) return {};
  if (!owner.hosts.contains(host.id) && !host.shares(item))
    return twin && has_folders_of(container, owner) ? reason(ReasonCode::kSecondInstance)
                                                    : Reason{};
  return reason(twin || program_of(container.image) == program_of(owner.image)
                    ? ReasonCode::kSecondWriter
                    : ReasonCode::kOutsideWriter);
}

std::vector<Reason> outside_writers(const SurveyedHost& host, std::span<const DataOwner> owners) {
  std::vector<Reason> out;
  for (const StorageUser& container : host.answer.users) {
    if (!container.service.empty()) continue;
    Reason worst;
    for (const DataOwner& owner : owners)
      for (const StorageItem& item : owner.writes)
        if (Reason one = judge_container(container, host, owner, item);
            one.code > worst.code || (one.code == worst.code && is_compose_twin(container, owner)))
          worst = std::move(one);
    if (worst) out.push_back(std::move(worst));
  }
  return out;
}

bool is_second_instance(const Reason& reason) {
  return reason.code == ReasonCode::kSecondInstance || reason.code == ReasonCode::kSecondWriter;
}

}  // namespace kith
