#include "placement/explain.h"

#include <algorithm>
#include <map>
#include <optional>
#include <tuple>

#include "base/listed.h"
#include "base/move_commands.h"
#include "placement/bounds.h"
#include "placement/eligibility.h"
#include "placement/priority.h"
#include "placement/wishes.h"
#include "state/job.h"
#include "state/subject.h"

namespace kith {
namespace {

std::string mebibytes(int64_t bytes) {
  return std::to_string(bytes >> 20) + " MiB";
}

/// `1.50 CPUs`.
std::string cpus(int64_t nano) {
  const int64_t hundredths = nano / 10'000'000;
  const std::string rest = std::to_string(hundredths % 100);
  return std::to_string(hundredths / 100) + "." + (rest.size() < 2 ? "0" : "") + rest + " CPUs";
}

using HostsByReason = std::map<std::string, std::vector<std::string>>;

/// `nas and nuc: drained; pi: insufficient memory`, with the commonest reason first.
std::string reasons_text(const HostsByReason& reasons) {
  std::vector<std::pair<std::string, std::vector<std::string>>> most(reasons.begin(),
                                                                     reasons.end());
  std::ranges::sort(most, [](const auto& a, const auto& b) {
    return a.second.size() != b.second.size() ? a.second.size() > b.second.size()
                                              : a.first < b.first;
  });
  std::string out;
  for (auto& [text, hosts] : most) {
    std::ranges::sort(hosts);
    out += (out.empty() ? "" : "; ") + listed(hosts) + ": " + text;
  }
  return out;
}

/// Why a node is passed over: in full for the walk, and short, so that nodes of one reason can be
/// named together, for the one line.
struct Objection {
  std::string full;
  std::string brief;
};

class Explainer {
 public:
  Explainer(const PlacementView& view, const Assignment& assignment, const LoadBound& load,
            const ServiceDoc& doc, const Candidates& candidates,
            const std::map<NodeId, uint32_t>& counts, uint64_t replicas, const SlotTarget& slot)
      : view_(view),
        assignment_(assignment),
        doc_(doc),
        slot_(slot),
        candidates_(candidates),
        demand_(doc.spec),
        load_(load),
        replicas_(replicas),
        counts_(counts),
        unmet_(slot.target.none() ? std::vector<Unmet>{} : unmet_wishes(view, assignment, doc)) {
    if (!slot.target.none() && --counts_[slot.target] == 0) counts_.erase(slot.target);
  }

  SlotExplanation run(const Ring& ring);

 private:
  std::optional<Objection> judge(uint32_t node) const;
  std::optional<Objection> barred(uint32_t node) const;
  std::optional<Objection> lacking(uint32_t node) const;
  std::optional<Objection> bounded(uint32_t node) const;
  std::optional<Objection> unable(uint32_t node) const;
  std::optional<Objection> unwished(uint32_t node) const;
  std::string avoided_on(uint32_t node) const;
  UnmetWish unmet_wish(bool preference) const;
  std::string stays_despite(const NodeView& better) const;
  /// What the node's use is without this slot.
  NodeUse others_on(uint32_t node) const;
  std::string name_of(const NodeId& id) const;
  std::string verdict(const SlotExplanation& so_far) const;
  std::string choice(const SlotExplanation& so_far) const;
  std::string wait_for_home() const;
  [[nodiscard]] std::string wait_for_volumes(const NodeView& host,
                                             const std::vector<std::string>& others) const;
  std::string error(const HostsByReason& reasons) const;

  const PlacementView& view_;
  const Assignment& assignment_;
  const ServiceDoc& doc_;
  const SlotTarget& slot_;
  const Candidates& candidates_;
  Demand demand_;
  LoadBound load_;
  uint64_t replicas_ = 0;
  std::map<NodeId, uint32_t> counts_;  // other slots of the service
  std::vector<Unmet> unmet_;           // by node; empty without wishes or a target
};

std::string Explainer::name_of(const NodeId& id) const {
  const auto node = find_node(view_, id);
  if (!node && doc_.spec.storage.kept_names.contains(id))
    return doc_.spec.storage.kept_names.at(id);
  return !node || view_.nodes[*node].name.empty() ? id.docker_id() : view_.nodes[*node].name;
}

NodeUse Explainer::others_on(uint32_t node) const {
  NodeUse use = assignment_.use[node];
  const NodeId& id = view_.nodes[node].id;
  const auto seats = seats_of(view_, doc_, slot_.slot);
  const bool seat =
      std::any_of(seats.begin(), seats.end(), [&](const Seat* copy) { return copy->node == id; });
  if (slot_.target == id) use.slots -= 1;
  if (slot_.target == id || seat) {
    use.nano_cpus -= std::max<int64_t>(demand_.resources.nano_cpus, 0);
    use.memory_bytes -= std::max<int64_t>(demand_.resources.memory_bytes, 0);
    for (const auto& [kind, count] : demand_.resources.generic) use.generic[kind] -= count;
  }
  return use;
}

std::optional<Objection> Explainer::barred(uint32_t node) const {
  const auto same = [](std::string text) { return Objection{text, text}; };
  const NodeView& view = view_.nodes[node];
  switch (candidates_.bar[node]) {
    case Bar::kNone:
      return std::nullopt;
    case Bar::kDead:
      return same("dead");
    case Bar::kLeft:
      return same("left");
    case Bar::kDrained:
      return same("drained");
    case Bar::kPaused:
      return same("paused");
    case Bar::kNoEngine:
      if (!view.engine.present) return same("runs no containers");
      return Objection{
          "engine is down" + (view.engine.error.empty() ? "" : ": " + view.engine.error),
          "engine is down"};
    case Bar::kNotReady:
      return same("not ready");
    case Bar::kHeldDown:
      // What waits would be given to it, if that were all.
      if (slot_.target.none()) return std::nullopt;
      return same(view.cut_off ? "no tunnel to another host works" : "held down after flapping");
    case Bar::kStorage:
      return same(std::string(kLacksStorage));
    case Bar::kConstraint:
      break;
  }
  if (!candidates_.fault.empty()) return same(candidates_.fault);
  for (const std::string& expression : doc_.spec.constraints) {
    const auto constraint = parse_constraint(expression);
    if (constraint && !matches(*constraint, view))
      return same("constraint " + constraint->expression + " does not match");
  }
  if (!fits_platform(doc_.spec.platforms, view))
    return same("image is not for " + view.engine.os + "/" + view.engine.architecture);
  if (!fits_networks(doc_.spec.overlay, view))
    return same(why_not_encrypted(doc_.spec.overlay, view));
  return same("constraint does not match");
}

std::optional<Objection> Explainer::lacking(uint32_t node) const {
  const NodeView& view = view_.nodes[node];
  const NodeUse use = others_on(node);
  const uint32_t most = doc_.spec.max_replicas_per_node;
  const auto others = counts_.find(view.id);
  if (is_replicated(doc_) && most != 0 && others != counts_.end() && others->second >= most) {
    const std::string text = "max replicas per node " + std::to_string(most) + " reached";
    return Objection{text, text};
  }
  if (const auto rivals = slot_.target.none() && !slot_.move
                              ? outranked_on(node, doc_, slot_.slot, view_, assignment_)
                              : std::vector<std::string>{};
      !rivals.empty()) {
    const std::string text = "no room beside " + listed(rivals) +
                             (rivals.size() == 1 ? ", which is" : ", which are") +
                             " more important";
    return Objection{text, text};
  }
  const auto left = [](int64_t has, int64_t used) { return std::max<int64_t>(has - used, 0); };
  switch (lacks(view, use, demand_, slot_.slot)) {
    case Lack::kNothing:
      return std::nullopt;
    case Lack::kCpus:
      return Objection{"needs " + cpus(demand_.resources.nano_cpus) + ", " +
                           cpus(left(view.nano_cpus, use.nano_cpus)) + " free",
                       "insufficient CPUs"};
    case Lack::kMemory:
      return Objection{"needs " + mebibytes(demand_.resources.memory_bytes) + ", " +
                           mebibytes(left(view.memory_bytes, use.memory_bytes)) + " free",
                       "insufficient memory"};
    case Lack::kGeneric:
    case Lack::kPort:
      break;
  }
  for (const auto& [kind, wanted] : demand_.resources.generic)
    if (const int64_t free = left_of(kind, view.generic, use.generic); wanted > free)
      return Objection{lack_words(kind, wanted, free), "insufficient " + kind};
  for (const HostPort& port : demand_.ports) {
    const auto holder = use.ports.find(port);
    if (holder == use.ports.end() || holder->second == slot_.slot) continue;
    const std::string name = "port " + std::to_string(port.port) + "/" + port.protocol + " taken";
    return Objection{name + " by " + holder->second.text(), name};
  }
  return std::nullopt;
}

std::optional<Objection> Explainer::bounded(uint32_t node) const {
  if (!is_replicated(doc_) || doc_.spec.failover == Failover::kPinned) return std::nullopt;
  const NodeView& view = view_.nodes[node];
  const auto others = counts_.find(view.id);
  uint64_t spread = spread_bound(replicas_, candidates_.count);
  uint64_t level = LoadBound::kLevel;
  // Both rise until somebody is within them.
  if (const auto target = find_node(view_, slot_.target)) {
    const auto there = counts_.find(slot_.target);
    if (there != counts_.end()) spread = std::max<uint64_t>(spread, there->second + 1);
    level = load_.level_for(weight_of(view_.nodes[*target]), others_on(*target).slots);
  }
  if (others != counts_.end() && others->second >= spread) {
    const std::string text =
        "even spreading allows " + std::to_string(spread) + " of this service's replicas per host";
    return Objection{text, text};
  }
  const uint64_t load = load_.at(weight_of(view), level);
  if (others_on(node).slots >= load) {
    const std::string text =
        "its share of the cluster's tasks (" + std::to_string(load) + ") is used up";
    return Objection{text, "share of tasks used up"};
  }
  return std::nullopt;
}

std::optional<Objection> Explainer::judge(uint32_t node) const {
  const NodeId& id = view_.nodes[node].id;
  if (is_global(doc_) && id != slot_.slot.node)
    return Objection{"it has its own task of this global service",
                     "it has its own task of this global service"};
  const auto kept = doc_.spec.storage.kept.find(slot_.slot.index);
  if (kept != doc_.spec.storage.kept.end() && id != kept->second && !slot_.seated &&
      (kept->second == slot_.waits_for || kept->second == slot_.target))
    return Objection{"its anonymous volumes are on another host",
                     "its anonymous volumes are on another host"};
  if (!slot_.waits_for.none() && id != slot_.waits_for)
    return Objection{"the task is pinned to another host", "the task is pinned to another host"};
  if (auto reason = unable(node)) return reason;
  if (unmet_.empty() || unmet_[node] == unmet_[slot_.at_node]) return bounded(node);
  return unwished(node);
}

std::optional<Objection> Explainer::unable(uint32_t node) const {
  if (auto reason = barred(node)) return reason;
  if (const Refusal* refused = refusal(view_, doc_, slot_.slot, view_.nodes[node].id))
    return Objection{"refused: " + refused->reason, "refused: " + refused->reason};
  return lacking(node);
}

std::optional<Objection> Explainer::unwished(uint32_t node) const {
  if (unmet_[node] < unmet_[slot_.at_node]) return std::nullopt;
  const std::string text = unmet_[node].prefer > unmet_[slot_.at_node].prefer
                               ? "io.kith.prefer does not match"
                               : "io.kith.apart avoids " + avoided_on(node);
  return Objection{text, text};
}

std::string Explainer::avoided_on(uint32_t node) const {
  std::vector<std::string> names;
  for (const ServiceDoc* other : avoided_by(view_, doc_))
    if (const auto placed = assignment_.services.find(other->name);
        placed != assignment_.services.end() &&
        std::ranges::count(placed->second.slots, view_.nodes[node].id, &SlotTarget::target) != 0)
      names.push_back(other->name);
  return listed(names);
}

/// `better` could run the task.
std::string Explainer::stays_despite(const NodeView& better) const {
  const std::string command = "`kith move " + slot_.slot.text() + " " + better.name + "` moves ";
  const auto seats = seats_of(view_, doc_, slot_.slot);
  if (is_job(doc_.spec) || is_scheduled(doc_.spec)) return "a job is not moved while it runs";
  const WishHold hold = wish_hold(doc_);
  if (hold == WishHold::kData || std::ranges::any_of(seats, &Seat::exclusive_volumes))
    return "the task stays with its data. " + command + "it with that data";
  if (hold == WishHold::kPolicy) return "its failover policy keeps it there. " + command + "it";
  if (hold == WishHold::kLabel)
    return "it has io.kith.rebalance=manual. " +
           (doc_.spec.failover == Failover::kEager ? command + "it" : "Remove that label");
  uint32_t setbacks = 0;
  for (const Seat& seat : view_.seats)
    if (seat.service_id == doc_.id) setbacks = std::max(setbacks, seat.setbacks);
  if (better.stable <= setbacks) return waits_for_stable(better, setbacks);
  return "it moves to " + better.name + " once all its replicas are healthy and it has its turn";
}

UnmetWish Explainer::unmet_wish(bool preference) const {
  const Unmet& here = unmet_[slot_.at_node];
  UnmetWish out{.what = preference
                            ? std::string(kPreferLabel) + "=" + doc_.spec.labels.at(kPreferLabel) +
                                  " is not met"
                            : std::string(kApartLabel) + " is not met, since " +
                                  name_of(slot_.target) + " also runs " + avoided_on(slot_.at_node),
                .why = {},
                .preference = preference,
                .stored_apart = {}};
  std::vector<std::string> objections;
  for (uint32_t node = 0; node < view_.nodes.size(); ++node) {
    const Unmet& there = unmet_[node];
    if (preference ? there.prefer != 0 : there.apart >= here.apart) continue;
    auto reason = unable(node);
    if (!reason) reason = unwished(node);
    if (!reason) {
      out.why = stays_despite(view_.nodes[node]);
      out.stored_apart = {};
      return out;
    }
    if (candidates_.bar[node] == Bar::kStorage) out.stored_apart = view_.nodes[node].id;
    objections.push_back(view_.nodes[node].name + " (" + reason->full + ")");
  }
  out.why = !objections.empty() ? "it cannot use " + listed(objections)
            : preference        ? "no host matches"
                                : "every other host does too";
  return out;
}

std::string Explainer::verdict(const SlotExplanation& so_far) const {
  const std::string slot = Subject::of(slot_.slot).text();
  if (slot_.target.none())
    return slot + (slot_.waiting == Waiting::kHomeAway ? " " : " waits: ") + so_far.error;
  const std::string where = name_of(slot_.target);
  if (slot_.all_refused)
    return slot + " is tried again on " + where + ": every node that could run it refused";
  if (slot_.seated) return slot + " stays on " + where + ", where it already has a task";
  if (slot_.move)
    return slot + " moves to " + where +
           ", because its current host is drained or no longer suits it";
  const auto homed = doc_.homes.find(slot_.slot.index);
  if (doc_.spec.failover == Failover::kPinned && homed != doc_.homes.end() &&
      homed->second == slot_.target)
    return slot + " goes to " + where + ", to which it is pinned";
  if (is_global(doc_))
    return slot + " goes to " + where + ", because a global service runs on every node";
  if (lacking(slot_.at_node))
    return slot + " goes to " + where + ", where less important tasks make room for it";
  return slot + " goes to " + where + ", the first suitable host";
}

std::string Explainer::choice(const SlotExplanation& so_far) const {
  if (slot_.target.none()) return {};
  if (is_global(doc_)) return "it runs on every host that suits it";
  if (slot_.seated) return "it runs there already";
  if (lacking(slot_.at_node)) return "no host has room, so less important tasks stop there";
  if (!so_far.wishes.empty()) return so_far.wishes[0].what + ": " + so_far.wishes[0].why;
  if (!doc_.spec.prefer.empty() || !avoided_by(view_, doc_).empty())
    return std::string("the best host for ") +
           (doc_.spec.prefer.empty() ? kApartLabel : kPreferLabel);
  HostsByReason reasons;
  for (uint32_t node = 0; node < view_.nodes.size(); ++node) {
    const NodeView& other = view_.nodes[node];
    if (other.id == slot_.target || counts_.contains(other.id) || other.witness ||
        (candidates_.bar[node] == Bar::kNoEngine && !other.engine.present))
      continue;
    if (const auto reason = unable(node)) reasons[reason->brief].push_back(name_of(other.id));
  }
  return reasons.empty() ? "" : "it cannot use " + reasons_text(reasons);
}

std::string Explainer::wait_for_volumes(const NodeView& host,
                                        const std::vector<std::string>& others) const {
  std::string out = "waits for " + host.name + ", which has its anonymous volumes";
  const uint32_t node = *find_node(view_, host.id);
  const Bar bar = candidates_.bar[node];
  if (!host.expected && (bar == Bar::kDrained || bar == Bar::kPaused))
    out += "; run `docker node update --availability active " + host.name + "`";
  else if (!doc_.spec.storage.kept_written && host.expected)
    out += ", for ten minutes at most";
  else if (const auto objection = unable(node))
    out += ": " + objection->full;
  if (bar == Bar::kConstraint && doc_.spec.storage.kept_written)
    out += "; to take them along, remove that constraint until the service runs, and add it again";
  if (!others.empty())
    out += "; " + move_commands("--no-copy " + Subject::of(slot_.slot).name, others) +
           " starts it without them";
  return out;
}

std::string Explainer::wait_for_home() const {
  const std::string waits = "waits for its home " + name_of(slot_.waits_for);
  const Subject slot = Subject::of(slot_.slot);
  std::vector<std::string> others;
  for (uint32_t other = 0; other < view_.nodes.size(); ++other)
    if (candidates_.bar[other] == Bar::kNone && view_.nodes[other].id != slot_.waits_for &&
        !lacking(other))
      others.push_back(view_.nodes[other].name);
  const auto home = find_node(view_, slot_.waits_for);
  if (!home)
    return waits + ": no longer in the cluster; " +
           move_commands("--no-copy " + slot.name, others) +
           " moves it to another host, without the data on its home";
  if (doc_.spec.failover != Failover::kPinned) return wait_for_volumes(view_.nodes[*home], others);
  const auto objection = judge(*home);
  const std::string why = objection ? objection->full : "not available";
  const Bar bar = candidates_.bar[*home];
  const bool idle = bar == Bar::kDrained || bar == Bar::kPaused;
  // A host that has failed cannot send the data.
  if (bar == Bar::kDead) return waits + ", which is down";
  if (bar == Bar::kLeft) return waits + ", which has left the cluster";
  if (!idle && bar != Bar::kConstraint && bar != Bar::kNone) return waits + ": " + why;
  std::vector<std::string> fixes;
  if (!others.empty())
    fixes.push_back("move it and its data with " + move_commands(slot.move_arguments(), others));
  if (idle)
    fixes.push_back("run `docker node update --availability active " + name_of(slot_.waits_for) +
                    "`");
  if (const std::string labels = missing_labels(doc_.spec.constraints, {&view_.nodes[*home]});
      !labels.empty())
    fixes.push_back("add " + labels);
  std::string out = waits + (idle ? ", which is " : ": ") + why;
  for (const std::string& fix : fixes) out += (&fix == &fixes.front() ? "; " : ", or ") + fix;
  return out;
}

std::string Explainer::error(const HostsByReason& reasons) const {
  if (slot_.all_refused) {
    const Refusal* refused = refusal(view_, doc_, slot_.slot, slot_.target);
    return (Subject::of(slot_.slot).is_host() ? "kith keeps trying"
                                              : "every node refused, tried again with back-off") +
           (refused == nullptr ? "" : ": " + refused->reason);
  }
  if (!slot_.target.none()) return "";
  if (slot_.waiting == Waiting::kHomeAway) return wait_for_home();
  if (reasons.empty()) return "no suitable node (the cluster has none)";
  std::vector<const NodeView*> nodes;
  nodes.reserve(view_.nodes.size());
  for (const NodeView& node : view_.nodes) nodes.push_back(&node);
  const std::string labels = missing_labels(doc_.spec.constraints, std::move(nodes));
  return "no suitable node (" + reasons_text(reasons) + ")" +
         (labels.empty() ? "" : ". Add " + labels);
}

SlotExplanation Explainer::run(const Ring& ring) {
  SlotExplanation out;
  out.slot = slot_;
  std::vector<const Seat*> seats = seats_of(view_, doc_, slot_.slot);
  std::sort(seats.begin(), seats.end(), [](const Seat* a, const Seat* b) {
    return std::tie(a->term, a->node) > std::tie(b->term, b->node);
  });
  for (const Seat* seat : seats) out.seats.push_back(*seat);

  HostsByReason reasons;
  Walk walk;
  walk.start(ring, slot_.slot.hash());
  while (const auto met = walk.next()) {
    const NodeView& node = view_.nodes[*met];
    NodeVerdict line{node.id, node.name, node.id == slot_.target, false, ""};
    line.seated = std::any_of(seats.begin(), seats.end(),
                              [&](const Seat* seat) { return seat->node == node.id; });
    if (!line.target) {
      const auto reason = judge(*met);
      if (reason) line.reason = reason->full;
      if (reason && (!is_global(doc_) || node.id == slot_.slot.node))
        reasons[reason->brief].push_back(name_of(node.id));
    }
    out.walk.push_back(std::move(line));
  }
  for (const bool preference : {true, false})
    if (!unmet_.empty() &&
        (preference ? unmet_[slot_.at_node].prefer : unmet_[slot_.at_node].apart) != 0)
      out.wishes.push_back(unmet_wish(preference));
  for (const std::string& name : doc_.spec.apart) {
    ServiceDoc only;
    only.spec.labels = doc_.spec.labels;
    only.spec.apart = {name};
    if (avoided_by(view_, only).empty())
      out.wishes.push_back({std::string(kApartLabel) + "=" + name + " has no effect",
                            "no service has that name, or it is a job",
                            false,
                            {}});
  }
  out.error = error(reasons);
  out.verdict = verdict(out);
  out.choice = choice(out);
  return out;
}

/// A slot that placement says nothing of.
std::string without_place(const PlacementView& view, const SlotKey& slot) {
  for (const ServiceDoc& doc : view.services) {
    if (doc.name != slot.service || !is_job(doc.spec)) continue;
    if (completed(doc, slot)) return slot.text() + " has completed";
    if (slot.node.none() && slot.index < doc.spec.replicas)
      return slot.text() + " has not started yet: " + std::to_string(doc.spec.max_concurrent) +
             " run at a time";
  }
  return "no slot " + slot.text() + " is wanted";
}

}  // namespace

std::string waits_for_stable(const NodeView& node, uint32_t setbacks) {
  const auto minutes = stable_wait(setbacks) / std::chrono::minutes(1);
  return "it moves to " + node.name + " once that host has been up for " + std::to_string(minutes) +
         (minutes == 1 ? " minute" : " minutes") + " without a break";
}

SlotExplainer::SlotExplainer(const PlacementView& view, const Ring& ring,
                             const Assignment& assignment)
    : view_(view), ring_(ring), assignment_(assignment), eligibility_(view, &ring) {
  for (uint32_t i = 0; i < view.nodes.size(); ++i)
    if (eligibility_.bar(i) == Bar::kNone) load_.weight += weight_of(view.nodes[i]);
  for (const auto& [name, service] : assignment.services) load_.slots += service.slots.size();
  for (const ServiceDoc& doc : view.services) docs_.emplace(doc.id, &doc);
}

Result<SlotExplanation> SlotExplainer::explain(const SlotKey& slot) {
  const SlotTarget* const target = assignment_.find(slot);
  if (target == nullptr) return fail(ErrorCode::kNotFound, without_place(view_, slot));
  const ServiceTargets& service = assignment_.services.find(slot.service)->second;
  const auto found = docs_.find(service.service_id);
  if (found == docs_.end() || found->second->name != slot.service)
    return fail(ErrorCode::kNotFound, "no service " + slot.service);
  const ServiceDoc& doc = *found->second;
  if (counted_ != &service) {
    counted_ = &service;
    counts_.clear();
    for (const SlotTarget& one : service.slots)
      if (!one.target.none()) ++counts_[one.target];
  }
  return Explainer(view_, assignment_, load_, doc, eligibility_.of(doc.spec), counts_,
                   service.slots.size(), *target)
      .run(ring_);
}

Result<SlotExplanation> explain(const PlacementView& view, const Ring& ring,
                                const Assignment& assignment, const SlotKey& slot) {
  return SlotExplainer(view, ring, assignment).explain(slot);
}

}  // namespace kith
