#include "snapshots/restic/part_upload.h"

#include <array>

#include "base/hash.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/path_pattern.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/exclusions.h"
#include "snapshots/restic/repository_keys.h"
#include "snapshots/restic/snapshot_state.h"
#include "state/in_place.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr std::array<std::string_view, 4> kNewsStates = {"running", "waiting", "good", "failed"};
constexpr Duration kCheckpointDeadline = std::chrono::hours(24);
/// restic reads nothing while its packs are on their way, which takes long on a slow uplink.
constexpr Duration kUploadStall = std::chrono::hours(1);
/// For a server that restarts.
constexpr Duration kUploadGrace = std::chrono::seconds(75);
/// Above this, a second index in memory costs more than the second that the overlap saves.
constexpr int64_t kMaxOverlappedBytes = int64_t{4} << 30;

/// The marker's restic derives its key meanwhile, and then waits at the gate. A view has another
/// device number each time, which would make all of restic's trees new. Status 3, for files that
/// could not be read, may stem from a change, so the agent is asked first.
constexpr const char* kPartScript = R"sh(
feature=device-id-for-hardlinks
if restic features | grep -q $feature; then
  export RESTIC_FEATURES="$feature${RESTIC_FEATURES:+,$RESTIC_FEATURES}"
fi
status=0
mark() {
  restic backup --quiet --host kith --time "$before" --tag "$marker_tags" \
    --stdin-filename kith-complete --stdin-from-command "$@" >/dev/null
}
mkfifo /run/kith/gate
exec 4<>/run/kith/gate
{ $overlap && mark -- head -n 1 /run/kith/gate; } 2>/dev/null & marker=$!
restic backup --json --retry-lock "$patience" --host "$host" --time "$time" --tag "$tags" \
  --exclude '.kith-restore*' --exclude '.kith-checkpoint-*' "$@" "$root" || status=$?
case $status in 0|3) ask;; esac
[ $status = 0 ] || exit $status
echo complete >&4
wait $marker || mark --retry-lock 10m -- echo complete
)sh";

/// `2026-11-24 01:22:19`
std::string restic_time(WallTime at) {
  return rfc3339(at).substr(0, 19).replace(10, 1, " ");
}

}  // namespace

std::string SnapshotNews::line() const {
  return dump({{"state", kNewsStates.at(static_cast<size_t>(state))},
               {"error", error},
               {"id", id},
               {"bytes", bytes},
               {"total", total},
               {"uploaded", uploaded},
               {"left_out", left_out},
               {"gaps", gaps},
               {"costly", costly},
               {"again", again},
               {"failing", failing}}) +
         "\n";
}

SnapshotNews SnapshotNews::read(std::string_view line) {
  const Json json = parse_json(line).value_or(Json());
  const auto* known = std::ranges::find(kNewsStates, text_of(member(json, "state")));
  if (known == kNewsStates.end()) return {State::kFailed, message_in(std::string(line))};
  return {static_cast<State>(known - kNewsStates.begin()),
          text_of(member(json, "error")),
          text_of(member(json, "id")),
          count_at(json, "bytes"),
          count_at(json, "total"),
          count_at(json, "uploaded"),
          texts_at(json, "left_out"),
          json.value("gaps", Json()) == true,
          json.value("costly", Json()) == true,
          json.value("again", Json()) == true,
          texts_at(json, "failing")};
}

std::string upload_key(const std::string& project, bool second) {
  return snapshot_action(second, project);
}

std::string snapshot_work_name(const std::string& key) {
  constexpr size_t kLongest = 64;
  const bool plain = key.size() <= kLongest && snapshot_root(key).find('%') == std::string::npos;
  return plain ? key : std::to_string(stable_hash(key));
}

std::string builds_volume(const std::string& key) {
  return "kith-restic-builds-" + snapshot_work_name(key);
}

PartUpload::PartUpload(Loop& loop, Cluster& cluster, const SnapshotSetting& setting,
                       PartOrder order, std::shared_ptr<UploadMemory> memory,
                       std::shared_ptr<RepositoryKeys> keys, SnapshotSink sink)
    : loop_(loop),
      cluster_(cluster),
      repository_(setting.repository),
      order_(std::move(order)),
      planned_(order_.part.items),
      memory_(std::move(memory)),
      keys_(std::move(keys)),
      sink_(std::move(sink)),
      key_(upload_key(order_.run.project, repository_.second)),
      name_("backup-" + snapshot_work_name(key_)),
      root_(snapshot_root(order_.run.project)),
      checkpoint_{.name = snapshot_work_name(key_), .items = {}, .copying = memory_->copying},
      contents_{.anonymous = order_.part.anonymous, .left_out = order_.left_out},
      watch_(loop, [this] { watch(); }) {
  exclude(setting.exclude);
  watch_.start_repeating(std::chrono::seconds(1));
  loop.post(guard_([this] { tell({}); }));
  // The restic of an earlier agent may still read the checkpoint.
  run_ = ResticRun::remove(loop, cluster, name_, [this](const Status& removed) {
    removed ? measure() : give_up(removed.error().message);
  });
}

void PartUpload::tell(const SnapshotNews& news) {
  if (news.state == SnapshotNews::State::kFailed && !news.again) memory_->exported.clear();
  if (news.ends()) {
    watch_.stop();
    export_.reset();
    run_ = {};
    guard_ = {};
  }
  SnapshotSink{sink_}(news);
}

void PartUpload::watch() {
  if (read_now().mono > checkpoint_by_)
    return give_up("the checkpoint is unfinished after " + span_text(kCheckpointDeadline) +
                   ". Check the host's disks");
  if (order_.part.live.empty()) return;
  // A checkpoint stays as it is, but a move or a restore replaces what restic reads in place.
  std::vector<FoundVolume> found;
  for (const ServiceEntry& service : snapshot_services(cluster_, order_.run.project))
    for (const SlotVolume& volume : order_.part.anonymous)
      if (volume.service == service.doc.name)
        found.push_back({volume, service.doc.id, cluster_.self()});
  const SnapshotPlan plan =
      snapshot_plan(cluster_, order_.run.project, repository_, std::move(found));
  if (std::ranges::count(plan.parts, cluster_.self(), &PlannedPart::host) == 0)
    give_up(plan.obstacle.empty() ? "its data has moved to another host" : plan.obstacle);
}

void PartUpload::exclude(const std::vector<std::string>& patterns) {
  PlannedPart& part = order_.part;
  if (order_.index == 1 && !patterns.empty() && !part.items.empty())
    contents_.left_out.push_back("what matches " + listed(patterns) + ": --exclude");
  for (auto* items : {&part.items, &part.if_small, &part.if_local})
    std::erase_if(*items, [&](const StorageItem& item) {
      ItemExclusion exclusion = exclusion_of(item, patterns, part.excluded);
      checkpoint_.excluded[item] = std::move(exclusion.below);
      if (!exclusion.whole.empty())
        contents_.left_out.push_back(item.text() + ": --exclude " + exclusion.whole);
      return !exclusion.whole.empty();
    });
}

void PartUpload::measure() {
  StorageQuestion question{.items = order_.part.if_small, .measure = !order_.part.if_small.empty()};
  std::ranges::copy(order_.part.if_local, std::back_inserter(question.items));
  if (question.items.empty()) return list_keys();
  cluster_.storage()->probe(question, guard_([this](Result<StorageAnswer> answer) {
                              if (!answer) return give_up(answer.error().message);
                              add_measured(*answer);
                              list_keys();
                            }));
}

void PartUpload::add_measured(StorageAnswer& answer) {
  const auto is_there = [](const StorageFacts& facts) {
    return facts.presence == Presence::kData || facts.presence == Presence::kFile ||
           facts.presence == Presence::kEmpty;
  };
  const bool has_labels = !order_.run.project.starts_with(unit_name_of({}));
  for (const StorageItem& item : order_.part.if_small)
    if (const StorageFacts& facts = answer.items[item];
        is_there(facts) && !facts.partial && facts.bytes <= kMaxReadOnlyBytes)
      order_.part.items.push_back(item);
    else
      contents_.left_out.push_back(
          item.text() + ": it is read-only, and " +
          (is_there(facts) ? "larger than " + size_text(kMaxReadOnlyBytes) : "cannot be measured") +
          (has_labels ? "; io.kith.snapshot=live includes it" : ""));
  for (const StorageItem& item : order_.part.if_local) {
    const StorageFacts& facts = answer.items[item];
    if (is_there(facts)) {
      order_.part.items.push_back(item);
    } else if (facts.presence == Presence::kShared) {
      contents_.left_out.push_back(item.text() + ": it is on a network share");
    } else {
      contents_.left_out.push_back(item.text() + ": it is missing, or does not answer");
      order_.gaps = true;
    }
  }
}

/// The repository's server may be a project too, and its data must not be stored in itself.
void PartUpload::list_keys() {
  if (order_.part.items.empty()) return describe({});
  if (keys_->env == repository_.env && keys_->repository_id == order_.repository_id)
    return take_checkpoint();
  run_ = {loop_,
          cluster_,
          repository_,
          {.name = name_,
           .script = kListKeysScript,
           .stall = std::chrono::minutes(5),
           .impatient = true,
           .hurried = true,
           .grace = kUploadGrace},
          [this](const Result<std::string>& list) {
            if (!list) return give_up(list.error().message);
            *keys_ = {repository_.env, order_.repository_id, key_names(*list)};
            record_keys(cluster_, repository_.second, order_.repository_id, keys_->names);
            take_checkpoint();
          }};
}

void PartUpload::take_checkpoint() {
  checkpoint_.items = order_.part.items;
  checkpoint_.live = order_.part.live;
  checkpoint_.keys = keys_of_both(cluster_, repository_.second, keys_->names);
  memory_->held = {checkpoint_, {}};
  checkpoint_by_ = read_now().mono + kCheckpointDeadline;
  cluster_.storage()->copies().checkpoint(
      checkpoint_, guard_([this](const Result<Checkpoint>& checkpoint) {
        checkpoint_by_ = kNever;
        if (checkpoint) return describe(*checkpoint);
        const Error& why = checkpoint.error();
        memory_->held.reset();
        if (why.code == ErrorCode::kConflict && checkpoint_.copying != Copying::kAll)
          return try_again(Copying::kAll, why.message);
        memory_->copying = Copying::kBusy;
        tell({.state = SnapshotNews::State::kFailed,
              .error = why.message,
              .costly = why.code == ErrorCode::kRefused});
      }));
}

void PartUpload::describe(const Checkpoint& checkpoint) {
  if (memory_->held) memory_->held->second = checkpoint.trees;
  detached_ = checkpoint.detached;
  // A first checkpoint can take hours, in which the project may have been restored or removed.
  const SnapshotPlan plan = snapshot_plan(cluster_, order_.run.project, repository_);
  if (!plan.obstacle.empty()) return give_up(plan.obstacle);
  // A folder that is only read counts as its readers' gap, so that it holds up no other restore.
  const auto is_gap = [&](const StorageItem& item) {
    return covers(planned_, item) ? !checkpoint.gaps.empty() && checkpoint.left_out.contains(item)
                                  : order_.gaps;
  };
  for (const ServiceEntry& service : snapshot_services(cluster_, order_.run.project)) {
    const HostUnit& unit = unit_or_empty(service.doc.spec);
    for (const auto& [name, project] : unit.projects) {
      const auto stored =
          std::ranges::count(checkpoint.trees, unit.definition(name), &DataTree::item);
      (stored == 0 ? lacks_ : has_).insert(name);
      if (std::ranges::any_of(project.read_only, is_gap)) lacks_.insert(name);
    }
    for (const auto& behind : unit.behind_data) {
      const auto is_its = [&](const DataTree& one) { return behind.second.has_data_in(one.item); };
      (std::ranges::any_of(checkpoint.trees, is_its) ? has_ : lacks_).insert(behind.first);
    }
  }
  // After `docker compose down -v` and `up`, the order names volumes that are gone.
  if (!lacks_.empty() && !checkpoint.gaps.empty() && !plan.parts.empty() &&
      plan.parts.front().items != planned_)
    return try_again(checkpoint_.copying, "the mounts of a project have changed meanwhile");
  contents_.trees = checkpoint.trees;
  for (const DataTree& tree : checkpoint.trees)
    if (covers(order_.part.read_only, tree.item)) contents_.read_only.push_back(tree.item);
  for (const StorageItem& item : order_.part.items)
    if (std::ranges::count(checkpoint.trees, item, &DataTree::item) == 0 &&
        !checkpoint.left_out.contains(item))
      contents_.left_out.push_back(item.text() +
                                   ": it does not exist yet, or is a socket or device");
  for (const auto& [item, why] : checkpoint.left_out)
    if (!is_definition(item)) contents_.left_out.push_back(item.text() + ": " + why);
  // First, because a record has only the beginning of this list.
  contents_.left_out.insert(contents_.left_out.begin(), checkpoint.gaps.begin(),
                            checkpoint.gaps.end());
  order_.gaps = order_.gaps || !checkpoint.gaps.empty();
  failing_ = failing_projects(cluster_, order_.run.project);
  if (order_.index == 1) {
    auto definitions = definitions_of(cluster_.backup(), order_.run.project, cluster_.tasks());
    if (!definitions) return give_up(definitions.error().message);
    definitions_ = std::move(*definitions);
  }
  export_builds();
}

void PartUpload::export_builds() {
  std::vector<ImagePin>& builds = definitions_.builds;
  for (; !builds.empty() && memory_->exported.contains(builds.back().key); builds.pop_back())
    contents_.images.push_back(builds.back().key);
  if (builds.empty()) return upload(false);
  export_ = std::make_unique<BuildExport>(
      loop_, cluster_, repository_, ResticJob{name_, {}, {{builds_volume(key_), "/images", true}}},
      builds.back(), "/" + snapshot_image_path(builds.back().key),
      [this, &builds](const Status& saved) {
        if (saved) {
          memory_->exported.insert(builds.back().key);
          return export_builds();
        }
        const std::string why = "image " + builds.back().name + ": " + saved.error().message;
        if (saved.error().code != ErrorCode::kNotFound) return give_up("cannot save " + why);
        contents_.left_out.push_back(why);
        order_.gaps = true;
        for (const ServiceEntry& service : snapshot_services(cluster_, order_.run.project))
          for (const auto& [name, project] : unit_or_empty(service.doc.spec).projects)
            if (std::ranges::count(project.images, builds.back().key, &UnitImage::key) != 0)
              lacks_.insert(name);
        builds.pop_back();
        export_builds();
      });
}

std::string PartUpload::script(bool after_lock) const {
  const SnapshotRun& run = order_.run;
  int64_t bytes = 0;
  for (const DataTree& tree : contents_.trees) bytes += tree.bytes;
  // restic finds the unchanged files by host and path. A marker is older, so it is never `latest`.
  const std::map<std::string, std::string> variables = {
      {"root", root_},

      {"host", order_.index == 1 ? "kith" : "kith-" + std::to_string(order_.index)},
      {"time", restic_time(run.at)},
      {"before", restic_time({run.at.ms - 1000})},
      {"tags",
       part_tags(run, order_.index, order_.part.host_name, order_.gaps, lacks_, has_, failing_)},
      {"marker_tags", marker_tags(run, order_.index)},
      {"patience", after_lock ? "10m" : "0s"},
      {"overlap", !after_lock && bytes <= kMaxOverlappedBytes ? "true" : "false"}};
  std::string out;
  for (const auto& [name, value] : variables) out += name + "=" + shell_word(value) + "\n";
  // A checkpoint lacks what is excluded.
  out += "set --";
  for (const DataTree& tree : contents_.trees)
    for (const std::string& pattern : tree.live ? tree.excluded : std::vector<std::string>{})
      out +=
          " --exclude " +
          shell_word(PathPattern::literal(root_ + "/" + snapshot_path(tree.item)) + "/" + pattern);
  out += "\n";
  std::string others;
  for (const std::string& key : contents_.images) {
    const std::string file = shell_word(root_ + "/" + snapshot_image_path(key));
    out += "ls " + file + " >/dev/null\n";
    others += " ! -path " + file;
  }
  if (!others.empty()) out += "find \"$root/images\" -type f" + others + " -exec rm {} +\n";
  return out + (after_lock ? "restic unlock >/dev/null" : "") + kPartScript;
}

void PartUpload::upload(bool after_lock) {
  ResticJob job{.name = name_,
                .script = script(after_lock),
                .stall = kUploadStall,
                .impatient = true,
                .hurried = true,
                .grace = kUploadGrace,
                .on_question = [this] { confirm(); }};
  job.on_progress = [this](int64_t bytes, int64_t total) {
    tell({.bytes = bytes, .total = total});
  };
  for (const DataTree& tree : contents_.trees)
    job.mounts.push_back({tree.path, root_ + "/" + snapshot_path(tree.item)});
  if (!contents_.images.empty())
    job.mounts.push_back({builds_volume(key_), root_ + "/images", true});
  memory_->exported = {contents_.images.begin(), contents_.images.end()};
  job.files.push_back({root_ + "/" + kContentsFile, to_json(contents_)});
  if (order_.index == 1) job.files.push_back({root_ + "/" + kDefinitionsFile, definitions_.json});
  for (const auto& [path, file] : definitions_.files)
    if (file.kind == ProjectFile::Kind::kFile)
      job.files.push_back({root_ + "/files" + path, file.text(), file.mode, file.uid, file.gid});
  run_ = {loop_, cluster_, repository_, std::move(job),
          [this, after_lock](const Result<std::string>& output) {
            if (output) return uploaded(*output);
            if (output.error().code != ErrorCode::kConflict || after_lock || confirmed_)
              return upload_failed(output.error());
            upload(true);
            tell({.error = "a forget, prune or check has locked the repository"});
          }};
}

/// The marker is stored only after this.
void PartUpload::confirm() {
  memory_->unseen = false;
  if (!memory_->held) return run_.answer();
  const auto [order, trees] = *std::exchange(memory_->held, std::nullopt);
  cluster_.storage()->copies().release_checkpoint(order, trees, guard_([this](const Status& same) {
                                                    confirmed_ = same.has_value();
                                                    if (same) return run_.answer();
                                                    same.error().code == ErrorCode::kConflict
                                                        ? spoiled(same.error().message)
                                                        : give_up(same.error().message);
                                                  }));
}

void PartUpload::upload_failed(const Error& error) {
  if (detached_ && confirmed_) return spoiled(error.message);
  // After a repair of the repository, restic stores what that has removed, and calls it an error.
  if (error.message.find("storing the file again") != std::string::npos)
    return try_again(checkpoint_.copying, error.message);
  // Docker names the source of a mount that it does not find.
  const bool unseen = std::ranges::any_of(contents_.trees, [&](const DataTree& tree) {
    return !tree.live && error.message.ends_with(tree.path);
  });
  if (!unseen || checkpoint_.copying == Copying::kAll) return give_up(error.message);
  // The first time, the copier may only have restarted.
  try_again(std::exchange(memory_->unseen, true) ? Copying::kAll : checkpoint_.copying,
            error.message);
}

void PartUpload::spoiled(const std::string& why) {
  if (checkpoint_.copying < Copying::kAllThatFit)
    return try_again(static_cast<Copying>(static_cast<int>(checkpoint_.copying) + 1), why);
  memory_->copying = Copying::kBusy;
  tell({.state = SnapshotNews::State::kFailed,
        .error = why +
                 ", and the disk has no room to copy all files that change. Free some space, leave "
                 "files out with `" +
                 snapshot_command("setup", repository_.second) +
                 " --exclude`, or label a mount without a "
                 "database io.kith.snapshot=live",
        .costly = true});
}

void PartUpload::try_again(Copying copying, const std::string& why) {
  memory_->copying = copying;
  tell({.state = SnapshotNews::State::kFailed, .error = why, .again = true});
}

void PartUpload::uploaded(const std::string& output) {
  if (memory_->copying != Copying::kAll) memory_->copying = Copying::kBusy;
  const size_t at = std::min(output.rfind(R"({"message_type":"summary")"), output.size());
  const Json summary = parse_json(output.substr(at, output.find('\n', at) - at)).value_or(Json());
  const std::string id = short_snapshot_id(text_of(member(summary, "snapshot_id")));
  if (id.empty()) return give_up("restic has named no snapshot");
  const int64_t bytes = count_at(summary, "total_bytes_processed");
  tell({.state = SnapshotNews::State::kGood,
        .id = id,
        .bytes = bytes,
        .total = bytes,
        .uploaded = count_at(summary, "data_added_packed"),
        .left_out = contents_.left_out,
        .gaps = order_.gaps,
        .failing = {failing_.begin(), failing_.end()}});
}

}  // namespace kith
