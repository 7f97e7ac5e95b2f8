#include "snapshots/restic/restore_download.h"

#include <algorithm>

#include "base/json.h"
#include "base/size_text.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"

namespace kith {
namespace {

constexpr const char* kRestoreTarget = "/kith/restored";
/// restic is silent while it verifies. It gives up by itself on a repository that does not answer.
constexpr Duration kVerifyPatience = std::chrono::hours(12);

std::vector<ImagePeer> like_hosts(Cluster& cluster) {
  const std::vector<NodeEntry> nodes = cluster.nodes();
  const auto self = std::ranges::find_if(nodes, &NodeEntry::self);
  std::vector<ImagePeer> out;
  for (const NodeEntry& node : nodes)
    if (const NodeView& view = node.view;
        self != nodes.end() && !node.self && view.liveness == Liveness::kAlive && view.runs_tasks &&
        view.engine.architecture == self->view.engine.architecture)
      out.push_back({view.name, [&cluster, id = view.id] { return cluster.reach(id); }});
  return out;
}

/// restic takes a pattern.
std::string include_option(const StorageItem& item) {
  std::string pattern = "/";
  for (const char c : snapshot_path(item)) {
    if (std::string_view("\\[]*?").find(c) != std::string_view::npos) pattern += '\\';
    pattern += c;
  }
  return " --include " + shell_word(pattern);
}

}  // namespace

std::string download_job_name(const RestoreRecord& record) {
  return "restore-" + record.id;
}

std::vector<DataTree> trees_for(const NodeId& host, const RestoreRecord& record,
                                const RestoreSource& source) {
  std::vector<DataTree> out;
  for (size_t i = 0; i < record.parts.size(); ++i)
    if (record.parts[i].host == host.docker_id())
      out.insert(out.end(), source.parts[i].trees.begin(), source.parts[i].trees.end());
  return out;
}

RestoreDownload::RestoreDownload(Loop& loop, Cluster& cluster, Repository repository,
                                 RestoreRecord record, std::shared_ptr<const RestoreSource> source)
    : loop_(loop),
      cluster_(cluster),
      repository_(std::move(repository)),
      record_(std::move(record)),
      source_(std::move(source)),
      engines_{loop,
               HttpClient(loop, StreamAddress::local(cluster.engine_socket())),
               {},
               {},
               [&cluster](const std::string&) { return like_hosts(cluster); }} {}

void RestoreDownload::start(std::vector<ImageRequest> images) {
  images_ = std::move(images);
  next_image();
}

void RestoreDownload::begin_data() {
  std::vector<DataTree> trees = trees_for(cluster_.self(), record_, *source_);
  if (trees.empty() || record_.phase != RestoreRecord::Phase::kDownloading) return end({});
  // The restic of an agent that was killed may still write there.
  restic_ = ResticRun::remove(loop_, cluster_, download_job_name(record_),
                              [this, trees = std::move(trees)](const Status& removed) {
                                removed ? stage(trees) : end(removed);
                              });
}

void RestoreDownload::stage(std::vector<DataTree> trees) {
  cluster_.storage()->copies().stage(
      record_.id, std::move(trees), {},
      [weak = weak_from_this()](const Result<Staging>& staged) {
        if (const auto self = weak.lock())
          staged ? self->fill(staged->trees) : self->end(fail(staged.error()));
      });
}

std::string RestoreDownload::restore_line(const RestorePart& part,
                                          const std::string& target) const {
  return "restic restore --no-lock --json --sparse --verify " +
         shell_word(part.restic_id + ":" + snapshot_root(record_.project)) + " --target " +
         shell_word(target);
}

/// restic restores the folder above the mounts, so that each gets its owner and mode.
void RestoreDownload::fill(const std::vector<DataTree>& staged) {
  ResticJob job;
  for (const DataTree& tree : staged)
    job.mounts.push_back({tree.path, kRestoreTarget + ("/" + snapshot_path(tree.item)), true});
  for (size_t i = 0; i < record_.parts.size(); ++i) {
    if (record_.parts[i].host != cluster_.self().docker_id()) continue;
    const std::string line = restore_line(record_.parts[i], kRestoreTarget);
    std::string together;
    for (const DataTree& tree : source_->parts[i].trees)
      if (tree.live)  // it may have hard links to another, which cannot cross two mounts
        job.script += line + include_option(tree.item) + "\n";
      else
        together += include_option(tree.item);
    if (!together.empty()) job.script += line + together + "\n";
  }
  run_restore(std::move(job));
}

void RestoreDownload::start_into(const std::string& folder) {
  ResticJob job;
  job.mounts = {{folder, kRestoreTarget, true}};
  const bool several = record_.parts.size() > 1;
  for (const RestorePart& part : record_.parts)
    job.script += restore_line(part, kRestoreTarget + (several ? "/" + part.from : "")) + "\n";
  run_restore(std::move(job));
}

void RestoreDownload::run_restore(ResticJob job) {
  for (const ResticMount& mount : job.mounts)
    job.script += "sync -f " + shell_word(mount.target) + "\n";
  job.name = download_job_name(record_);
  job.stall = kVerifyPatience;
  job.on_progress = [this](int64_t bytes, int64_t total) {
    progress_ = "Downloading " + size_text(bytes) + " of " + size_text(total);
  };
  restic_ = ResticRun(loop_, cluster_, repository_, std::move(job),
                      [this](const Result<std::string>& done) {
                        end(done ? Status{} : fail(done.error().message));
                      });
}

void RestoreDownload::next_image() {
  if (images_.empty()) return begin_data();
  const ImageRequest request = std::move(images_.back());
  images_.pop_back();
  progress_ = "Getting image " + request.pin.name;
  supply_ = std::make_unique<ImageSupply>(
      engines_, request, [](const std::string&, bool) {},
      [this, pin = request.pin](const Result<std::string>& found) {
        if (found) return next_image();
        if (std::ranges::count(source_->parts.front().images, pin.key) != 0) return load_build(pin);
        if (!record_.needs_images) return next_image();
        end(fail("cannot get image " + pin.name + ": " + found.error().message +
                 ". To restore without it, add --ignore-missing-images"));
      });
}

void RestoreDownload::load_build(const ImagePin& pin) {
  const Duration patience = engines_.patience.silence;
  call_ = engines_.client.upload(
      {"POST", "/images/load?quiet=1", {{"Content-Type", "application/x-tar"}}, {}},
      {.timeout = patience, .silence = patience}, [this] { restic_.resume(); },
      [this, pin](const Result<HttpResponse>& loaded) { tag_build(pin, loaded); });
  ResticJob job;
  job.script = "restic dump --no-lock " + record_.parts.front().restic_id + " " +
               shell_word(snapshot_root(record_.project) + "/" + snapshot_image_path(pin.key));
  job.on_output = [this](std::string_view piece) {
    if (!call_.write(as_bytes(piece))) restic_.pause();
  };
  restic_ = ResticRun(loop_, cluster_, repository_, std::move(job),
                      [this](const Result<std::string>& done) {
                        done ? call_.end() : end(fail(done.error().message));
                      });
}

void RestoreDownload::tag_build(const ImagePin& pin, const Result<HttpResponse>& loaded) {
  const auto failed = [this, name = pin.name](const Result<HttpResponse>& answer) {
    end(fail("Docker cannot load image " + name + ": " +
             (answer ? message_in(answer->body) : answer.error().message)));
  };
  restic_ = {};
  const std::string id = loaded ? loaded_id(loaded->body) : "";
  if (id.empty()) return failed(loaded);
  const auto [repository, tag] = image_parts(pin.fetched_tag());
  call_ = engines_.ask("POST",
                       "/images/" + percent_encode(id) + "/tag?repo=" + percent_encode(repository) +
                           "&tag=" + percent_encode(tag),
                       [this, failed](const Result<HttpResponse>& answer) {
                         answer && answer->status / 100 == 2 ? next_image() : failed(answer);
                       });
}

void RestoreDownload::end(Status outcome) {
  outcome_ = std::move(outcome);
  call_.cancel();
}

}  // namespace kith
