#include "snapshots/layout.h"

#include <charconv>
#include <set>

#include "snapshots/json.h"
#include "state/in_place.h"
#include "state/json_read.h"

namespace kith {
namespace {

constexpr std::string_view kLacksTag = "lacks-";  ///< before a project's name
constexpr std::string_view kHasTag = "has-";
constexpr std::string_view kFailingTag = "failing-";

/// With field names of its own, so that the copier's messages can change.
struct StoredTree : DataTree {};
KITH_JSON(StoredTree, item, file, live, files, bytes, labels, parents, excluded)

struct StoredContents {
  uint32_t format = 0;
  std::vector<StoredTree> trees;
  std::vector<SlotVolume> anonymous;
  std::vector<std::string> images;
  std::vector<std::string> left_out;
  std::vector<StorageItem> read_only;
};
KITH_JSON(StoredContents, format, trees, anonymous, images, left_out, read_only)

/// A name as one tag or one path component.
std::string escaped_name(std::string_view name) {
  std::string out;
  for (const uint8_t& c : as_bytes(name))
    if (std::isalnum(c) != 0 || c == '_' || c == '-' || (c == '.' && !out.empty()))
      out += static_cast<char>(c);
    else
      out += "%" + to_hex({&c, 1});
  return out;
}

std::string unescaped_name(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const auto byte =
        text[0] == '%' && text.size() > 2 ? from_hex(text.substr(1, 2)) : std::nullopt;
    out += byte ? as_text(*byte) : text.substr(0, 1);
    text.remove_prefix(byte ? 3 : 1);
  }
  return out;
}

std::string run_tags(const SnapshotRun& run) {
  return "kith=" + std::to_string(kSnapshotFormat) + ",project=" + escaped_name(run.project) +
         ",series=" + run.series + ",run=" + run.token +
         ",kind=" + std::string(to_string(run.kind)) + ",at=" + std::to_string(run.at.ms) +
         ",parts=" + std::to_string(run.parts);
}

/// One element of restic's list.
struct ResticSnapshot {
  std::string id;
  int64_t bytes = 0;
  std::map<std::string, std::string> tags;

  explicit ResticSnapshot(const Json& json) {
    json_read::Fault ignored;
    const json_read::Value value(&json, "", ignored);
    value["id"].read(id);
    value["summary"]["total_bytes_processed"].read_number(bytes, 0, INT64_MAX / kMaxSnapshotParts);
    value["tags"].for_each([this](const json_read::Value& one) {
      std::string tag;
      one.read(tag);
      if (const size_t sign = tag.find('='); sign != std::string::npos)
        tags.emplace(tag.substr(0, sign), unescaped_name(tag.substr(sign + 1)));
    });
  }

  /// 0 unless it is from 1 to `most`.
  template <class Number>
  Number number(const char* tag, Number most) {
    const std::string& text = tags[tag];
    Number out = 0;
    std::from_chars(text.data(), text.data() + text.size(), out);
    return out > 0 && out <= most ? out : 0;
  }
};

struct GatheredRun {
  Snapshot snapshot;
  std::map<uint32_t, SnapshotPart> parts;
  std::set<uint32_t> marked;
};

void gather(ResticSnapshot one, std::map<std::string, GatheredRun>& runs) {
  constexpr int64_t kYear2200 = 7'258'118'400'000;
  const SnapshotRun run{one.tags["project"],
                        one.tags["series"],
                        one.tags["run"],
                        snapshot_kind_from(one.tags["kind"]),
                        {one.number("at", kYear2200)},
                        one.number("parts", kMaxSnapshotParts)};
  const uint32_t part = one.number("part", run.parts);
  const uint32_t marks = one.number("complete", run.parts);
  if (one.tags["kith"] != std::to_string(kSnapshotFormat) || one.id.empty() || !from_hex(one.id) ||
      run.project.empty() || part + marks == 0)
    return;
  GatheredRun& known = runs[run_tags(run)];
  known.snapshot.run = run;
  if (one.tags.contains("gaps")) known.snapshot.gaps = true;
  if (one.tags.contains("health")) known.snapshot.health_known = true;
  for (const auto& [tag, value] : one.tags)
    for (const auto& [prefix, projects] : {std::pair(kLacksTag, &known.snapshot.lacks),
                                           {kHasTag, &known.snapshot.has},
                                           {kFailingTag, &known.snapshot.failing}})
      if (tag.starts_with(prefix)) projects->insert(unescaped_name(tag.substr(prefix.size())));
  if (part != 0) {
    known.parts.try_emplace(part, SnapshotPart{part, one.id, one.tags["node"], one.bytes});
    return;
  }
  known.snapshot.markers.push_back(one.id);
  // An interrupted restic could store a marker whose command had yet to print its one word.
  if (one.bytes != 0) known.marked.insert(marks);
}

}  // namespace

std::string snapshot_root(std::string_view project) {
  return "/kith/" + escaped_name(project);
}

std::string snapshot_path(const StorageItem& item) {
  return (item.kind == StorageItem::Kind::kPath ? "folders" : "volumes/") + item.name;
}

std::string snapshot_image_path(std::string_view key) {
  return "images/" + escaped_name(key) + ".tar";
}

std::vector<DataTree> PartContents::user_trees() const {
  std::vector<DataTree> out = trees;
  std::erase_if(out, [](const DataTree& tree) { return is_definition(tree.item); });
  return out;
}

std::string to_json(const PartContents& contents) {
  StoredContents out{kSnapshotFormat,   {}, contents.anonymous, contents.images, contents.left_out,
                     contents.read_only};
  for (const DataTree& tree : contents.trees) out.trees.push_back({tree});
  return json_text(out);
}

Result<PartContents> part_contents_from_json(std::string_view json) {
  const auto stored = from_json_text<StoredContents>(json, kContentsFile);
  if (!stored) return fail(stored.error());
  if (stored->format != kSnapshotFormat)
    return fail(ErrorCode::kInvalid, "the snapshot has format " + std::to_string(stored->format) +
                                         ", which this version cannot read. Upgrade kith");
  return PartContents{{stored->trees.begin(), stored->trees.end()},
                      stored->anonymous,
                      stored->images,
                      stored->left_out,
                      stored->read_only};
}

std::string_view to_string(SnapshotKind kind) {
  if (kind == SnapshotKind::kScheduled) return "scheduled";
  return kind == SnapshotKind::kDeploy ? "deploy" : "manual";
}

SnapshotKind snapshot_kind_from(std::string_view word) {
  if (word == "scheduled") return SnapshotKind::kScheduled;
  return word == "deploy" ? SnapshotKind::kDeploy : SnapshotKind::kManual;
}

std::string part_tags(const SnapshotRun& run, uint32_t index, std::string_view node, bool gaps,
                      const std::set<std::string>& lacks, const std::set<std::string>& has,
                      const std::set<std::string>& failing) {
  std::string out = run_tags(run) + ",part=" + std::to_string(index) +
                    ",node=" + escaped_name(node) + ",health=1" + (gaps ? ",gaps=1" : "");
  for (const auto& [prefix, projects] :
       {std::pair(kLacksTag, &lacks), {kHasTag, &has}, {kFailingTag, &failing}})
    for (const std::string& project : *projects)
      out += "," + std::string(prefix) + escaped_name(project) + "=1";
  return out;
}

std::string marker_tags(const SnapshotRun& run, uint32_t index) {
  return run_tags(run) + ",complete=" + std::to_string(index);
}

std::string short_snapshot_id(std::string_view restic_id) {
  return std::string(restic_id.substr(0, 8));
}

Result<std::vector<Snapshot>> read_snapshots(std::string_view json) {
  std::map<std::string, GatheredRun> runs;
  // Element by element, because the agent's memory is locked and a repository may hold thousands.
  const auto each = [&](int depth, Json::parse_event_t event, Json& value) {
    if (depth != 1 || event != Json::parse_event_t::object_end) return true;
    gather(ResticSnapshot(value), runs);
    return false;
  };
  if (!Json::parse(json, each, false).is_array())
    return fail("restic's list of snapshots is unreadable");
  std::vector<Snapshot> out;
  for (auto& [tags, run] : runs) {
    Snapshot& one = out.emplace_back(std::move(run.snapshot));
    for (auto& [index, part] : run.parts) one.parts.push_back(std::move(part));
    one.id =
        short_snapshot_id(one.parts.empty() ? one.markers.front() : one.parts.front().restic_id);
    one.good = one.parts.size() == one.run.parts && run.marked.size() == one.run.parts;
  }
  std::ranges::sort(out, {}, [](const Snapshot& one) { return std::tie(one.run.at, one.id); });
  return out;
}

}  // namespace kith
