#include "snapshots/restic/point_notes.h"

#include <algorithm>

#include "base/hash.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/definitions.h"
#include "snapshots/restic/restore_source.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr Duration kBetweenLooksAtCopies = std::chrono::seconds(2);
constexpr Duration kToGatherEdits = std::chrono::milliseconds(50);
/// For what no event announces, such as a new key or a new copier.
constexpr Duration kNotesAgain = std::chrono::seconds(60);
/// The primary may have acted on an edit this long before this host hears of it.
constexpr int64_t kEditTravelsMs = 2'000;

bool stands_by(const CopySet& set, const NodeId& self) {
  return set.record.standbys.contains(self);
}

}  // namespace

std::vector<PointSubject> point_subjects(Cluster& cluster) {
  std::map<std::string, std::string> projects;  // by service
  for (const ServiceEntry& service : cluster.services())
    projects[service.doc.name] = project_of(service.doc.spec.labels);
  std::map<std::pair<std::string, std::string>, PointSubject> subjects;
  for (const CopySet& set : cluster.storage()->copies().plan().copy_sets) {
    if (set.members.empty() || set.primary.none() ||
        !projects.contains(set.members.front().service))
      continue;
    const std::string& project = projects.at(set.members.front().service);
    PointSubject::Data data{set.items, set.primary, {set.primary}};
    for (const auto& [node, state] : set.record.standbys) data.holders.insert(node);
    const HostUnit& unit = unit_or_empty(set.policy);
    subjects.try_emplace({project, ""}, PointSubject{project, {}, set.policy.unit != nullptr})
        .first->second.data.push_back(data);
    for (const auto& [name, member] : unit.projects) {
      data.items = {unit.definition(name)};
      std::ranges::copy_if(set.items, std::back_inserter(data.items),
                           [&, &own = member](const StorageItem& item) {
                             return own.uses(item) || own.files.contains(item);
                           });
      subjects.emplace(std::pair(project, name), PointSubject{project, name, true, {data}});
    }
  }
  std::vector<PointSubject> out;
  for (auto& [key, subject] : subjects) out.push_back(std::move(subject));
  return out;
}

PointNotes::PointNotes(Loop& loop, Cluster& cluster)
    : cluster_(cluster), timer_(loop, [this] { look(); }) {
  timer_.start(kBetweenLooksAtCopies);
  events_ = cluster.subscribe([this](const ClusterEvent& event) {
    if (event.type == "service" && !std::exchange(outdated_, true)) timer_.start(kToGatherEdits);
  });
}

void PointNotes::read_definitions(const std::map<std::string, std::vector<StorageItem>>& wanted) {
  std::erase_if(known_, [&](const auto& one) { return !wanted.contains(one.first); });
  if (wanted.empty()) return;
  const BackupSnapshot all = cluster_.backup();
  const std::vector<ServiceEntry> services = cluster_.services();
  for (const auto& [project, items] : wanted) {
    const auto definitions = definitions_of(all, project);
    if (!definitions) continue;
    Known& known = known_[project];
    if (std::exchange(known.items, items) != items) known.sent = Instant::min();
    const uint64_t digest = stable_hash(definitions->json, cluster_.backup_keys().front().id());
    if (std::exchange(known.digest, digest) == digest) continue;
    known.sent = Instant::min();
    known.note = {static_cast<int64_t>(digest >> 1),
                  read_now().wall.ms - kEditTravelsMs,
                  project,
                  {},
                  seal_fields(cluster_, {{kDefinitionsFile, definitions->json}})};
    for (const ServiceEntry& service : services) {
      if (project_of(service.doc.spec.labels) != project) continue;
      for (const ImagePin& pin : unit_pins(unit_or_empty(service.doc.spec)))
        known.note.images.insert(pin.key);
      if (const auto pin = image_pin_of(service.doc.spec_json); pin && !pin->key.empty())
        known.note.images.insert(pin->key);
    }
  }
}

void PointNotes::look() {
  timer_.start(kBetweenLooksAtCopies);
  if (cluster_.storage() == nullptr) return;
  ClusterCopies& copies = cluster_.storage()->copies();
  const Instant now = read_now().mono;
  std::vector<StorageItem> items;
  for (const CopySet& set : copies.plan().copy_sets)
    if (stands_by(set, cluster_.self()))
      items.insert(items.end(), set.items.begin(), set.items.end());
  if (std::exchange(standing_by_, items) != items || now >= read_at_ + kNotesAgain)
    outdated_ = true;
  if (std::exchange(outdated_, false)) {
    read_at_ = now;
    std::map<std::string, std::vector<StorageItem>> wanted;
    for (const PointSubject& subject :
         items.empty() ? std::vector<PointSubject>{} : point_subjects(cluster_))
      for (const PointSubject::Data& data : subject.data)
        if (subject.member.empty() && data.primary != cluster_.self() &&
            data.holders.contains(cluster_.self()))
          std::ranges::copy(data.items, std::back_inserter(wanted[subject.project]));
    read_definitions(wanted);
  }
  for (auto& [project, known] : known_) {
    if (!copies.copier().up) known.sent = Instant::min();
    if (!copies.copier().up || now < known.sent + kNotesAgain) continue;
    known.sent = now;
    copies.points("note",
                  {.step = PointOrder::Step::kNote, .items = known.items, .note = known.note},
                  [](const Result<PointAnswer>&) {});
  }
}

}  // namespace kith
