#include "snapshots/restic/restore_listing.h"

#include "base/json.h"
#include "base/listed.h"
#include "snapshots/restic/snapshot_state.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr size_t kMaxListedLine = size_t{1} << 20;

/// Of what the trees were narrowed to.
std::map<size_t, std::vector<std::string>> locations_in(const RestoreSource& source) {
  std::map<size_t, std::vector<std::string>> out;
  for (size_t i = 0; i < source.parts.size(); ++i)
    for (const DataTree& tree : source.parts[i].trees) out[i].push_back(location_of(tree));
  return out;
}

}  // namespace

ResticRun list_files(const OpenSnapshot& snapshot,
                     const std::map<size_t, std::vector<std::string>>& locations, bool shallow,
                     std::function<void(const ListedFile&)> each,
                     std::function<void(const Status&)> done) {
  ResticJob job{.script = ":\n", .impatient = true};
  for (const auto& [part, some] : locations) {
    job.script += std::string("restic ls --no-lock --json ") + (shallow ? "" : "--recursive ") +
                  snapshot.folder_word(part);
    for (const std::string& location : some) job.script += " " + shell_word(location);
    job.script += "\necho\n";
  }
  struct Reader {
    std::vector<size_t> parts;  ///< the last is the one that is being listed
    std::string line;
  };
  const auto reader = std::make_shared<Reader>();
  for (auto one = locations.rbegin(); one != locations.rend(); ++one)
    reader->parts.push_back(one->first);
  job.on_output = [reader, each = std::move(each)](std::string_view piece) {
    for (const char c : piece) {
      if (c != '\n' && reader->line.size() < kMaxListedLine) reader->line += c;
      if (c != '\n' || reader->parts.empty()) continue;
      if (reader->line.empty()) reader->parts.pop_back();
      const Json node = parse_json(std::exchange(reader->line, {})).value_or(Json());
      if (text_at(node, "struct_type") == "node" || text_at(node, "message_type") == "node")
        each({reader->parts.back(), text_at(node, "path"), text_at(node, "type"),
              count_at(node, "size"), text_at(node, "mtime"), text_at(node, "permissions")});
    }
  };
  return {snapshot.loop, snapshot.cluster, snapshot.repository, std::move(job),
          [&cluster = snapshot.cluster, record = snapshot.record,
           done = std::move(done)](const Result<std::string>& ended) {
            if (!ended && is_damage(ended.error().message))
              record_damage(cluster, record, {record.snapshot}, [] {});
            done(ended ? Status{} : fail(ended.error().message));
          }};
}

FileLines::FileLines(OpenSnapshot snapshot, const std::string& path, Sink sink)
    : snapshot_(std::move(snapshot)), sink_(std::move(sink)) {
  auto locations = locations_in(only_path(*snapshot_.source, path));
  // Otherwise it may lie above several trees, or be a folder of project files.
  const bool filters = locations.empty();
  if (filters) {
    locations = locations_in(*snapshot_.source);
    locations[0].emplace_back("/files");
  }
  const auto each = [this, path, filters](const ListedFile& file) {
    const std::string shown = path_at(*snapshot_.source, file.part, file.location);
    if (shown.empty() || (path_within(file.location, "/files") && file.type != "file") ||
        (filters && !path.empty() && !path_within(shown, path)))
      return;
    const Json line = {{"path", shown},       {"type", file.type},
                       {"bytes", file.bytes}, {"modified", file.modified},
                       {"mode", file.mode},   {"node", snapshot_.record.parts[file.part].from}};
    if (!sink_(dump(line) + "\n", false)) run_.pause();
  };
  run_ = list_files(snapshot_, locations, false, each, [this](const Status& done) {
    Sink{sink_}(dump({{"end", true}, {"error", done ? "" : done.error().message}}) + "\n", true);
  });
}

PathSearch::PathSearch(OpenSnapshot snapshot) : RestoreWork(std::move(snapshot)) {
  auto locations = locations_in(*snapshot_.source);
  const std::string wanted = locations.empty() ? "" : locations.begin()->second.front();
  // Such a database has its latest commits, or the way out of a transaction, in another file.
  for (auto& [part, some] : locations)
    if (!snapshot_.source->parts[part].trees.front().below.empty())
      some.insert(some.end(), {wanted + "-wal", wanted + "-journal"});
  const auto count = [this, wanted](const ListedFile& file) {
    if (!path_within(file.location, wanted)) {
      if (file.type == "file" && file.bytes != 0 && file.location.rfind('/') < wanted.size())
        journal_ = plain_path_at(file.location);
      return;
    }
    ++files_;
    bytes_ = std::min(bytes_ + file.bytes, INT64_MAX / 2);
  };
  restic_ = list_files(snapshot_, locations, false, count, [this](const Status& done) {
    const std::string& path = snapshot_.record.path;
    if (!done) return end(fail(done.error()));
    if (files_ == 0) return suggest();
    if (!journal_.empty())
      return end(fail(ErrorCode::kInvalid, path + " is not whole without " + journal_ +
                                               ". Name their folder: --path " +
                                               shell_word(path.substr(0, path.rfind('/')))));
    int64_t stored = 0;  // it knows about holes and links
    for (const PartContents& part : snapshot_.source->parts)
      for (const DataTree& tree : part.trees) stored += tree.bytes;
    end(dump({{"path", path}, {"bytes", std::min(bytes_, stored)}, {"files", files_}}));
  });
}

void PathSearch::suggest() {
  const std::string lacks =
      "snapshot " + snapshot_.record.snapshot + " has no " + snapshot_.record.path;
  const auto all = locations_in(*snapshot_.source);
  if (all.empty()) return end(fail(ErrorCode::kNotFound, lacks));
  const size_t part = all.begin()->first;
  const std::string& missing = all.begin()->second.front();
  std::vector<std::string> above;
  for (size_t at = snapshot_.source->parts[part].trees.front().stored.size();
       at != std::string::npos && at < missing.size(); at = missing.find('/', at + 1))
    above.push_back(missing.substr(0, at));
  near_.emplace(missing);
  restic_ = list_files(
      snapshot_, {{part, above}}, true,
      [this](const ListedFile& file) { near_->add(file.location); },
      [this, part, lacks](const Status&) {
        const auto shown = [&](const std::string& location) {
          return path_at(*snapshot_.source, part, location);
        };
        std::string near;
        for (const std::string& location : near_->best())
          near += (near.empty() ? ". Did you mean " : " or ") + shown(location);
        const std::string folder = shown(near_->folder());
        end(fail(ErrorCode::kNotFound, lacks + near + (near.empty() ? "." : "?") + " `" +
                                           snapshot_command("files", snapshot_.record.second) +
                                           " " + snapshot_.record.subject().name + " " +
                                           snapshot_.record.snapshot +
                                           (folder.empty() ? "" : " --path " + shell_word(folder)) +
                                           "` lists what it has"));
      });
}

}  // namespace kith
