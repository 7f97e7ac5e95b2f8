#include "snapshots/restic/restore_download.h"

#include <algorithm>

#include "base/json.h"
#include "base/listed.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/restic/point_source.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restore_paths.h"

namespace kith {
namespace {

// In restic's container.
constexpr const char* kPresentData = "/kith/present";
constexpr const char* kCopierNotes = "/kith/notes";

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

/// restic takes the last pattern that matches, so an inner path decides.
std::string include_options(const DataTree& tree) {
  std::string out = pattern_option("--include", tree.file ? tree.stored : location_of(tree));
  for (const auto& [path, replaced] : tree.pieces)
    out += pattern_option("--include",
                          (replaced ? "" : "!") + tree.stored + path.substr(tree.item.name.size()));
  return out;
}

std::string copier_note(const char* name) {
  return std::string(kCopierNotes) + "/" + name;
}

}  // namespace

std::vector<DataTree> trees_for(const NodeId& host, const RestoreRecord& record,
                                const RestoreSource& source) {
  std::vector<DataTree> out;
  for (size_t i = 0; i < record.parts.size(); ++i)
    if (record.parts[i].host == host.docker_id())
      out.insert(out.end(), source.parts[i].trees.begin(), source.parts[i].trees.end());
  return out;
}

ImageEngines image_engines(Loop& loop, Cluster& cluster) {
  return {loop,
          HttpClient(loop, StreamAddress::local(cluster.engine_socket())),
          {},
          {},
          [&cluster](const std::string&) { return like_hosts(cluster); }};
}

RestoreDownload::RestoreDownload(OpenSnapshot snapshot)
    : RestoreWork(std::move(snapshot)),
      engines_(image_engines(snapshot_.loop, snapshot_.cluster)) {}

void RestoreDownload::start(std::vector<ImageRequest> images, std::string note,
                            std::map<std::string, UnitProject> members) {
  members_ = std::move(members);
  note_ = std::move(note);
  with_data_ = snapshot_.record.phase == RestoreRecord::Phase::kDownloading;
  images_ = std::move(images);
  next_image();
}

void RestoreDownload::start_images(std::vector<ImageRequest> images) {
  with_data_ = false;
  images_ = std::move(images);
  next_image();
}

void RestoreDownload::refill(Staging staging) {
  staging_ = std::move(staging);
  // The restic of an agent that was killed may still write there.
  restic_ = ResticRun::remove(snapshot_.loop, snapshot_.cluster,
                              download_job_name(snapshot_.record), [this](const Status& removed) {
                                if (!removed) return end(fail(removed.error()));
                                ask_copier({StageOrder::Step::kReview}, &RestoreDownload::reviewed);
                              });
}

void RestoreDownload::give_up(const std::string& why) {
  end(fail(why));
  call_.cancel();
}

void RestoreDownload::next_image() {
  if (images_.empty()) return with_data_ ? begin_data() : end(dump({{"lacking", lacking_}}));
  const ImageRequest request = std::move(images_.back());
  images_.pop_back();
  progress_ = "Getting image " + request.pin.name;
  supply_ = std::make_unique<ImageSupply>(
      engines_, request, [](const std::string&, bool) {},
      [this, pin = request.pin](const Result<std::string>& found) {
        if (found) return next_image();
        if (std::ranges::count(snapshot_.source->parts.front().images, pin.key) != 0)
          return load_build(pin);
        lacks_image(
            pin, "cannot get image " + pin.name + ": " + found.error().message +
                     (pin.digest.empty() ? ""
                                         : ". If it is private, run `docker login` as the user who "
                                           "restores, or " +
                                               pull_command(pin.name, pin.digest)));
      });
}

void RestoreDownload::lacks_image(const ImagePin& pin, const std::string& why) {
  call_.cancel();
  if (!snapshot_.record.needs_images) return next_image();
  std::vector<std::string> users;
  for (const auto& [name, project] : members_)
    if (std::ranges::count(project.images, pin.key, &UnitImage::key) != 0) users.push_back(name);
  if (users.empty()) return give_up(why + ". To restore without it, add --ignore-missing-images");
  lacking_.push_back("the data of " + listed(users) + " is restored without an image: " + why +
                     ". Its containers start once their host has that image");
  next_image();
}

void RestoreDownload::load_build(const ImagePin& pin) {
  const Duration patience = engines_.patience.silence;
  call_ = engines_.client.upload(
      {"POST", "/images/load?quiet=1", {{"Content-Type", "application/x-tar"}}, {}},
      {.timeout = patience, .silence = patience}, [this] { restic_.resume(); },
      [this, pin](const Result<HttpResponse>& loaded) { tag_build(pin, loaded); });
  archive_ = ImageArchive();
  ResticJob job;
  job.script = "restic dump --no-lock " + snapshot_.folder_word(0) + " " +
               shell_word("/" + snapshot_image_path(pin.key));
  job.on_output = [this](std::string_view piece) {
    archive_.read(as_bytes(piece));
    if (archive_.state() == ImageArchive::State::kPartial) return call_.cancel();
    if (!call_.write(as_bytes(piece))) restic_.pause();
  };
  restic_ =
      ResticRun(snapshot_.loop, snapshot_.cluster, snapshot_.repository, std::move(job),
                [this, pin](const Result<std::string>& done) {
                  if (done && archive_.state() == ImageArchive::State::kWhole) return call_.end();
                  if (done)
                    return lacks_image(pin, "the snapshot has only a part of image " + pin.name +
                                                ". If a registry has it, run " +
                                                pull_command(pin.name, pin.id));
                  const RestoreRecord& record = snapshot_.record;
                  if (is_damage(done.error().message))
                    record_damage(snapshot_.cluster, record,
                                  {record.snapshot, {"/" + snapshot_image_path(pin.key)}}, [] {});
                  lacks_image(pin, "cannot read image " + pin.name + ": " + done.error().message);
                });
}

void RestoreDownload::tag_build(const ImagePin& pin, const Result<HttpResponse>& loaded) {
  const auto failed = [this, pin](const std::string& why) {
    lacks_image(pin, "Docker cannot load image " + pin.name + ": " + why);
  };
  restic_ = {};
  const auto [id, error] = loaded_image(loaded);
  if (id.empty() || !error.empty()) return failed(error.empty() ? "it names no image" : error);
  const auto [repository, tag] = image_parts(pin.fetched_tag());
  call_ = engines_.ask("POST",
                       "/images/" + percent_encode(id) + "/tag?repo=" + percent_encode(repository) +
                           "&tag=" + percent_encode(tag),
                       [this, failed](const Result<HttpResponse>& answer) {
                         if (answer && answer->status / 100 == 2) return next_image();
                         failed(answer ? message_in(answer->body) : answer.error().message);
                       });
}

void RestoreDownload::begin_data() {
  const RestoreRecord& record = snapshot_.record;
  staging_.trees = trees_for(snapshot_.cluster.self(), record, *snapshot_.source);
  progress_ = "Preparing the download";
  // The restic of an agent that was killed may still write there.
  restic_ = ResticRun::remove(
      snapshot_.loop, snapshot_.cluster, download_job_name(record),
      [this, &record](const Status& removed) {
        if (!removed) return end(fail(removed.error()));
        ask_copier({StageOrder::Step::kCreate, record.project, note_, record.undoes},
                   &RestoreDownload::compare);
      });
}

void RestoreDownload::ask_copier(StageOrder order, void (RestoreDownload::*then)()) {
  snapshot_.cluster.storage()->copies().stage(snapshot_.record.id, staging_.trees, std::move(order),
                                              guard_([this, then](const Result<Staging>& staged) {
                                                if (!staged) return end(fail(staged.error()));
                                                staging_ = *staged;
                                                (this->*then)();
                                              }));
}

std::vector<DataTree> RestoreDownload::wanted(size_t part) const {
  std::vector<DataTree> out;
  if (snapshot_.record.parts[part].host != snapshot_.cluster.self().docker_id()) return out;
  for (const DataTree& tree : staging_.trees)
    if (!tree.path.empty() &&
        std::ranges::count(snapshot_.source->parts[part].trees, tree.item, &DataTree::item) != 0)
      out.push_back(tree);
  return out;
}

/// restic reads the present files, which it cannot write to, and tells which have the snapshot's
/// content.
void RestoreDownload::compare() {
  if (snapshot_.record.from_points()) return fill();
  ResticJob job{.script = {}, .mounts = {{staging_.notes, kCopierNotes, true}}};
  // A damaged folder ends a listing. The download names it.
  const auto add = [&](const std::string& command, size_t part, const char* file) {
    job.script += snapshot_.record.skips || !snapshot_.record.undoes.empty()
                      ? command + " >>" + copier_note(file) + " || :\n"
                      : report_.line(command, part, {}, copier_note(file));
  };
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) {
    std::string listed;
    std::string compared;
    for (const DataTree& tree : wanted(i)) {
      if (!tree.present.empty() || !tree.is_whole()) listed += " " + shell_word(location_of(tree));
      if (tree.present.empty()) continue;
      compared += include_options(tree);
      job.mounts.push_back({tree.present, kPresentData + tree.stored});
    }
    const std::string folder = snapshot_.folder_word(i);
    if (!listed.empty())
      add("restic ls --no-lock --json --recursive " + folder + listed, i, kListedFile);
    if (!compared.empty())
      add("restic restore --no-lock --json -vv --dry-run " + folder + " --target " + kPresentData +
              compared,
          i, kComparedFile);
  }
  if (job.script.empty()) return fill();
  job.script += "touch " + copier_note(kComparedFile) + "\n";
  progress_ = "Comparing the snapshot with the present files";
  fetch(std::move(job), [this](const Status& done) {
    done ? ask_copier({StageOrder::Step::kReuse}, &RestoreDownload::fill) : end(fail(done.error()));
  });
}

/// restic restores the folder above the mounts, so that each gets its owner and mode.
std::string RestoreDownload::fill_lines(size_t part) {
  // Placeholders have the size and the time of the snapshot's files.
  const std::string skips = " --overwrite if-changed";
  std::string lines;
  std::string together;
  for (const DataTree& tree : wanted(part)) {
    const std::string option = include_options(tree);
    if (is_project_file(tree)) {
      const size_t slash = tree.stored.rfind('/');
      const std::string name = tree.stored.substr(slash);
      const std::string target = kRestoreTarget + tree.stored;
      lines += restore_line(part, tree.stored.substr(0, slash), target,
                            pattern_option("--include", name));
      if (name != "/file")
        lines += "[ ! -e " + shell_word(target + name) + " ] || mv " + shell_word(target + name) +
                 " " + shell_word(target + "/file") + "\n";
    } else if (tree.live || apart_) {  // a hard link to another tree cannot cross two mounts
      lines += restore_line(part, {}, kRestoreTarget, skips + option);
    } else {
      together += option;
    }
  }
  return together.empty() ? lines
                          : lines + restore_line(part, {}, kRestoreTarget, skips + together);
}

/// The copier compares the files too.
void RestoreDownload::fill_from_points() {
  PointOrder order{PointOrder::Step::kFill};
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) {
    const std::vector<DataTree> trees = wanted(i);
    if (trees.empty()) continue;
    std::ranges::copy(trees, std::back_inserter(order.trees));
    std::ranges::copy(snapshot_.record.parts[i].points, std::back_inserter(order.points));
  }
  progress_ = "Copying what differs from the restore point";
  snapshot_.cluster.storage()->copies().points(snapshot_.record.id, std::move(order),
                                               guard_([this](const Result<PointAnswer>& done) {
                                                 if (!done) return end(fail(done.error()));
                                                 lost_ = done->lost;
                                                 review();
                                               }));
}

void RestoreDownload::fill() {
  if (snapshot_.record.from_points()) return fill_from_points();
  report_ = RestoreReport(snapshot_.repository);
  progress_ = "Downloading";
  ResticJob job;
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) job.script += fill_lines(i);
  if (job.script.empty()) return review();
  for (const DataTree& tree : staging_.trees) {
    if (tree.path.empty()) continue;
    job.mounts.push_back({tree.path, kRestoreTarget + tree.stored, true});
    job.script += "sync -f " + shell_word(job.mounts.back().target) + "\n";
  }
  fetch(std::move(job), [this](const Status& done) {
    // restic gives a damaged file its size and time too, so no run may meet another's files.
    if (report_.failed_by_link() && !std::exchange(apart_, true))
      return staging_.refill ? refill(staging_) : begin_data();
    done ? review() : end(fail(done.error()));
  });
}

void RestoreDownload::review() {
  const RestoreRecord& record = snapshot_.record;
  // An undo needs only some of the snapshot's files, and fails later if it lacks one.
  const bool undoes = !record.undoes.empty();
  losses_ = undoes && report_.refused().empty() ? "" : losses_text() + lost_files_text(lost_);
  if (!losses_.empty() && !record.skips && !undoes)
    return give_up(losses_ + ". Add --skip-damaged to restore the rest, or choose another " +
                   (record.from_points() ? "time" : "snapshot"));
  StageOrder order{.step = StageOrder::Step::kReview, .lost = lost_, .filled = true};
  for (const auto& [loss, why] : report_.damaged()) {
    if (!is_exact_name(loss.location))
      return give_up(losses_text() +
                     ". A file whose name is not UTF-8 cannot be skipped. Add --into");
    order.lost.push_back(loss.location);
  }
  ask_copier(std::move(order), &RestoreDownload::reviewed);
}

/// Each refill has fewer placeholders, so this ends.
void RestoreDownload::reviewed() {
  staging_.refill
      ? fill()
      : end(dump({{"losses", losses_}, {"lacking", lacking_}, {"adds", staging_.adds}}));
}

}  // namespace kith
