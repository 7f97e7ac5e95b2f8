#include "projects/promotions.h"

#include <algorithm>

#include "base/json_fields.h"
#include "failover/storage.h"
#include "state/action_record.h"

namespace kith {
namespace {

constexpr size_t kPromotionFields = 9;

/// A promotion is a list, because a record holds hundreds.
std::string promotions_json(const Promotions& promotions) {
  Json out = Json::object();
  for (const auto& [key, one] : promotions)
    out[key] = Json::array({one.branch, one.parent, one.from.hex(), one.at_ms,
                            json_fields::write(one.loss.bound()), one.loss.is_none(), one.presumed,
                            one.on_copy, one.outlived_agent, one.loss.no_commit});
  return dump({{"workloads", std::move(out)}});
}

}  // namespace

std::string to_json(Promotions promotions) {
  std::string out = promotions_json(promotions);
  for (; out.size() > kMaxActionBody; out = promotions_json(promotions))
    promotions.erase(
        std::ranges::min_element(promotions, {}, [](const auto& one) { return one.second.at_ms; }));
  return out;
}

Promotions promotions_in(const std::string& body) {
  Promotions out;
  const Json record = parse_json(body, kMaxActionBody).value_or(Json());
  const Json* all = member(record, "workloads");
  if (all == nullptr || !all->is_object()) return out;
  for (const auto& entry : all->items()) {
    const Json& list = entry.value();
    if (!list.is_array() || list.size() < kPromotionFields) continue;
    Promotion& one = out[entry.key()];
    json_fields::read(list[0], one.branch);
    json_fields::read(list[1], one.parent);
    one.from = NodeId::from_hex(text_of(&list[2])).value_or(NodeId{});
    json_fields::read(list[3], one.at_ms);
    one.at_ms = std::clamp<int64_t>(one.at_ms, 0, int64_t{1} << 43);
    const bool no_commit = list.size() > kPromotionFields && list[kPromotionFields] == true;
    one.loss = list[4].is_number_integer() ? WriteLoss::at_most(list[4].get<int64_t>(), no_commit)
                                           : WriteLoss::of({}, list[5] == true);
    one.presumed = list[6] == true;
    one.on_copy = list[7] == true;
    one.outlived_agent = list[8] == true;
  }
  return out;
}

WriteLoss worst_loss(const Promotions& promotions) {
  if (promotions.empty()) return {};
  WriteLoss out = WriteLoss::none();
  for (const auto& [key, one] : promotions) out = WriteLoss::worst(out, one.loss);
  return out;
}

std::map<std::string, WorkloadData> workloads_of(const CopySet& set) {
  std::map<std::string, WorkloadData> out;
  const std::vector<StorageItem>& all = set.all_items();
  if (all.empty()) return out;
  const auto& unit = set.policy.unit;
  if (!unit) {
    for (const SlotKey& member : set.members)
      out[member.service] = {set.items.empty() ? all.front() : set.items.front(), all};
    return out;
  }
  for (const auto& [name, project] : unit->projects) {
    WorkloadData& data = out[unit->name + "/" + name] = {unit->definition(name), {}};
    if (!set.has_fates()) data.items = all;
    for (const PartFate& part : set.fates)
      if (part.users().contains(name))
        data.items.insert(data.items.end(), part.items.begin(), part.items.end());
  }
  return out;
}

}  // namespace kith
