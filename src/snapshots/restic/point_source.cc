#include "snapshots/restic/point_source.h"

#include <algorithm>

#include "base/escape.h"
#include "base/listed.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/storage_groups.h"
#include "snapshots/definitions.h"
#include "snapshots/restic/restore_source.h"
#include "snapshots/restore_paths.h"
#include "state/parent_rest.h"
#include "state/points_json.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// It walks each tree.
constexpr Duration kToDescribePoint = std::chrono::minutes(30);

std::string name_of_host(const Cluster& cluster, const NodeId& host) {
  for (const NodeEntry& node : cluster.nodes())
    if (node.view.id == host) return node.view.name;
  return "a removed host";
}

/// The slots' anonymous volumes, what the services only read, and what they write and no point has.
void add_mounts(const ParsedDefinitions& definitions, std::vector<PartContents>& parts) {
  std::vector<StorageItem> items;
  for (PartContents& part : parts)
    for (const DataTree& tree : part.trees) {
      items.push_back(tree.item);
      for (const auto& [name, service] : definitions.services)
        for (const auto& [slot, volumes] : service.storage.anonymous)
          for (const auto& [target, volume] : volumes)
            if (volume.name == tree.item.name)
              part.anonymous.push_back({volume.name, name, slot, target});
    }
  std::set<StorageItem> written;
  std::set<StorageItem> read;
  for (const auto& [name, service] : definitions.services) {
    for (const MountSpec& mount : service.spec.mounts)
      if (!mount.source.empty())
        (mount.read_only ? read : written)
            .insert({mount.type == "bind" ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume,
                     mount.source});
    const HostUnit& unit = unit_or_empty(service.spec);
    for (const auto& [member, project] : unit.projects)
      for (const StorageItem& item : project.items)
        if (covers(items, unit.definition(member)) && project.waits_for(item)) written.insert(item);
  }
  for (PartContents& part : parts)
    for (const DataTree& tree : part.trees)
      if (read.contains(tree.item) && std::ranges::none_of(written, [&](const StorageItem& item) {
            return lies_in(item, tree.item) || lies_in(tree.item, item);
          }))
        part.read_only.push_back(tree.item);
  for (const StorageItem& item : written)
    if (!covers(items, item))
      parts.front().left_out.push_back(item.text() +
                                       ": it has no restore point, and stays as it is");
}

}  // namespace

PointQuestions::PointQuestions(Loop& loop, Cluster& cluster, const std::vector<PointRef>& points,
                               const std::vector<DataTree>& trees, Done done)
    : done_(std::move(done)), answers_(points.size()), open_(points.size()) {
  for (size_t i = 0; i < points.size(); ++i) {
    const PointOrder order{PointOrder::Step::kDescribe, {points[i]}, trees};
    const auto take = [this, i,
                       host = name_of_host(cluster, points[i].host)](Result<PointAnswer> answer) {
      answered(i, answer ? std::move(answer)
                         : fail("the restore point on " + host + ": " + answer.error().message));
    };
    if (points[i].host == cluster.self()) {
      cluster.storage()->copies().points("describe", order, guard_(take));
      continue;
    }
    calls_.push_back(
        client_of_host(loop, cluster, points[i].host)
            .request(json_request("POST", "/kith/v1/points/describe", json_text(order)),
                     {.timeout = kToDescribePoint, .silence = kToDescribePoint},
                     [take](const Result<HttpResponse>& response) {
                       const auto body = body_or_error(response);
                       take(body ? from_json_text<PointAnswer>(*body, "its answer")
                                 : fail(body.error()));
                     }));
  }
}

void PointQuestions::answered(size_t index, Result<PointAnswer> answer) {
  if (open_ == 0) return;
  if (answer) answers_[index] = std::move(*answer);
  open_ = answer ? open_ - 1 : 0;
  if (open_ != 0) return;
  const Done done = std::move(done_);
  done(answer ? Result<std::vector<PointAnswer>>(answers_) : fail(answer.error()));
}

std::vector<PointRef> points_of(const RestoreRecord& record) {
  std::vector<PointRef> out;
  for (const RestorePart& part : record.parts)
    out.insert(out.end(), part.points.begin(), part.points.end());
  return out;
}

Result<std::string> source_text_of(const Cluster& cluster, const RestoreRecord& record,
                                   const std::vector<PointAnswer>& answers) {
  auto fields = open_fields(cluster, answers.front().note.encrypted);
  if (!fields)
    return fail("the restore point cannot be read, because the cluster's key has changed since");
  std::string text = std::move((*fields)[kDefinitionsFile]);
  const auto stored = read_definitions(text);
  const auto parsed = stored ? ParsedDefinitions::parse(stored->documents) : fail(stored.error());
  if (!parsed) return fail(parsed.error());
  std::vector<PartContents> parts;
  auto answer = answers.begin();
  for (const RestorePart& part : record.parts) {
    std::vector<DataTree>& trees = parts.emplace_back().trees;
    for (size_t i = 0; i < part.points.size(); ++i, ++answer)
      trees.insert(trees.end(), answer->trees.begin(), answer->trees.end());
    std::ranges::sort(trees, {}, &DataTree::item);
  }
  add_mounts(*parsed, parts);
  for (const PartContents& part : parts) text += '\0' + to_json(part);
  return text + '\0';
}

std::string lost_files_text(const std::vector<std::string>& locations) {
  constexpr size_t kMostNamed = 10;
  std::vector<std::string> names;
  for (const std::string& location : locations)
    if (names.size() < kMostNamed) names.push_back(escape_controls(plain_path_at(location)));
  if (locations.size() > kMostNamed)
    names.push_back(std::to_string(locations.size() - kMostNamed) + " more files");
  return names.empty() ? "" : "the restore point has lost the content of " + listed(names);
}

PointPathSearch::PointPathSearch(OpenSnapshot snapshot) : RestoreWork(std::move(snapshot)) {
  std::vector<DataTree> trees;
  for (const PartContents& part : snapshot_.source->parts)
    std::ranges::remove_copy_if(part.trees, std::back_inserter(trees), is_project_file);
  const std::string& path = snapshot_.record.path;
  if (trees.empty()) {
    end(fail(ErrorCode::kNotFound,
             "a restore point has " + path + " only as a part of its project. Leave out --path"));
    return;
  }
  questions_.emplace(
      snapshot_.loop, snapshot_.cluster, points_of(snapshot_.record), trees,
      [this, &path](const Result<std::vector<PointAnswer>>& answers) {
        if (!answers) return end(fail(answers.error()));
        int64_t bytes = 0;
        int64_t files = 0;
        for (const PointAnswer& answer : *answers) {
          for (const DataTree& tree : answer.trees) bytes += tree.bytes, files += tree.files;
          if (!answer.journal.empty())
            return end(fail(ErrorCode::kInvalid, path + " is not whole without " + answer.journal +
                                                     ". Name their folder: --path " +
                                                     shell_word(path.substr(0, path.rfind('/')))));
        }
        if (files == 0)
          return end(fail(ErrorCode::kNotFound, "the restore point has no " + on_disk(path) +
                                                    ". Check the name, or try an earlier time"));
        end(dump({{"path", path}, {"bytes", bytes}, {"files", files}}));
      });
}

PointExport::PointExport(OpenSnapshot snapshot, std::string folder)
    : RestoreWork(std::move(snapshot)) {
  const RestoreRecord& record = snapshot_.record;
  PointOrder order{PointOrder::Step::kExport, points_of(record), {}, std::move(folder)};
  for (size_t i = 0; i < record.parts.size(); ++i) {
    const RestorePart& part = record.parts[i];
    const bool is_here = std::ranges::all_of(
        part.points, [&](const PointRef& point) { return point.host == snapshot_.cluster.self(); });
    for (DataTree tree : snapshot_.source->parts[i].user_trees()) {
      if (!is_here && part.from != name_of_host(snapshot_.cluster, snapshot_.cluster.self())) {
        end(fail("this host cannot read that restore point. Run the command on " + part.from));
        return;
      }
      const std::string named = on_disk(record.path);
      tree.path =
          record.path.empty() ? on_disk(tree.stored).substr(1) : named.substr(named.rfind('/') + 1);
      if (tree.file && !record.path.empty()) tree.below = "file";
      order.trees.push_back(std::move(tree));
    }
  }
  progress_ = "Copying the restore point";
  snapshot_.cluster.storage()->copies().points(
      record.id, std::move(order), guard_([this](const Result<PointAnswer>& done) {
        if (!done) return end(fail(done.error().message));
        end(dump({{"losses", lost_files_text(done->lost)}}));
      }));
}

}  // namespace kith
