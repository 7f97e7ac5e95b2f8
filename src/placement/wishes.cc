#include "placement/wishes.h"

#include <algorithm>
#include <cctype>

#include "placement/constraint.h"

namespace kith {
namespace {

/// In a stack, a name also stands for that stack's service.
bool keeps_away_from(const ServiceDoc& doc, const ServiceDoc& other) {
  if (doc.spec.apart.empty()) return false;
  const auto stack = doc.spec.labels.find("com.docker.stack.namespace");
  return std::ranges::any_of(doc.spec.apart, [&](const std::string& name) {
    return name == other.name ||
           (stack != doc.spec.labels.end() && stack->second + "_" + name == other.name);
  });
}

bool is_service_name(const std::string& name) {
  const auto alphanumeric = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  return !name.empty() && alphanumeric(name.front()) &&
         std::ranges::all_of(name, [&](char c) { return alphanumeric(c) || c == '-' || c == '_'; });
}

}  // namespace

Status check_wishes(const ServiceSpec& spec) {
  const auto refuse = [&](const char* label, const std::string& why, const char* example) {
    return fail(ErrorCode::kInvalid, std::string(label) + ": '" + spec.labels.at(label) +
                                         "': " + why + ". For example: " + label + "=" + example);
  };
  const char* const constraints = "node.hostname==nuc";
  const char* const services = "dns2,dns3";
  const std::string too_many = "it has more than " + std::to_string(kMaxWishes) + " entries";
  if (spec.prefer.size() > kMaxWishes) return refuse(kPreferLabel, too_many, constraints);
  if (spec.apart.size() > kMaxWishes) return refuse(kApartLabel, too_many, services);
  if (const auto parsed = parse_constraints(spec.prefer); !parsed)
    return refuse(kPreferLabel, parsed.error().message, constraints);
  if (!spec.prefer.empty() && is_global(spec))
    return fail(
        ErrorCode::kInvalid,
        std::string(kPreferLabel) + ": '" + spec.labels.at(kPreferLabel) +
            "': a global service runs on every host. Remove the label, or use a constraint");
  for (const std::string& name : spec.apart)
    if (!is_service_name(name))
      return refuse(kApartLabel, "'" + name + "' is not the name of a service", services);
  return {};
}

bool is_preferred(const ServiceSpec& spec, const NodeView& node) {
  return !first_unmet(spec.prefer, node);
}

std::vector<const ServiceDoc*> avoided_by(const PlacementView& view, const ServiceDoc& doc) {
  std::vector<const ServiceDoc*> out;
  for (const ServiceDoc& other : view.services)
    if ((keeps_away_from(doc, other) || keeps_away_from(other, doc)) && other.name != doc.name &&
        !is_job(other.spec) && !is_scheduled(other.spec))
      out.push_back(&other);
  return out;
}

std::vector<Unmet> unmet_wishes(const PlacementView& view, const Assignment& assignment,
                                const ServiceDoc& doc) {
  if (is_global(doc.spec)) return {};
  const std::vector<const ServiceDoc*> avoided = avoided_by(view, doc);
  if (doc.spec.prefer.empty() && avoided.empty()) return {};
  std::vector<Unmet> out;
  out.reserve(view.nodes.size());
  for (const NodeView& node : view.nodes) out.push_back({is_preferred(doc.spec, node) ? 0 : 1, 0});
  for (const ServiceDoc* other : avoided) {
    const auto placed = assignment.services.find(other->name);
    if (placed == assignment.services.end() || placed->second.service_id != other->id) continue;
    for (const SlotTarget& slot : placed->second.slots)
      // A new slot with data waits at its home until the hosts have looked at their storage.
      if (const auto node = find_node(view, slot.target.none() ? slot.waits_for : slot.target))
        ++out[*node].apart;
  }
  return out;
}

WishHold wish_hold(const ServiceDoc& doc) {
  const ServiceSpec& spec = doc.spec;
  if (std::ranges::any_of(spec.mounts, is_host_data)) return WishHold::kData;
  if (spec.mode != ServiceMode::kReplicated || is_scheduled(spec) || doc.policy_change != 0 ||
      (spec.failover != Failover::kEager && spec.failover != Failover::kMajority))
    return WishHold::kPolicy;
  return is_moved_by_hand(spec) ? WishHold::kLabel : WishHold::kNone;
}

}  // namespace kith
