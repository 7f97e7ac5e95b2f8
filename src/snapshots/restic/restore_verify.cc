#include "snapshots/restic/restore_verify.h"

#include <sstream>

#include "base/json.h"
#include "base/size_text.h"
#include "snapshots/restic/repository_upkeep.h"
#include "snapshots/restic/restore_listing.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

constexpr Duration kRegistryAnswers = std::chrono::seconds(20);
/// Up to 0.5.0, a snapshot could get an image's index and attestations without its layers.
constexpr int64_t kLargestPartialArchive = int64_t{32} << 20;

/// Half of what a restore would leave to the services. `figures`: the free blocks, all blocks and
/// their size.
int64_t scratch_room(const std::string& figures) {
  constexpr int64_t kMostLeft = int64_t{2} << 30;
  int64_t free = 0;
  int64_t all = 0;
  int64_t block = 0;
  std::istringstream(figures) >> free >> all >> block;
  return std::max<int64_t>(0, free * block - std::min(kMostLeft, all * block / 10)) / 2;
}

}  // namespace

Verification::Verification(OpenSnapshot snapshot, int64_t budget, std::function<void()> done)
    : RestoreWork(std::move(snapshot)),
      budget_(budget),
      done_(std::move(done)),
      images_(snapshot_.source->pins()) {
  measure_room();
}

SnapshotLog Verification::log() const {
  const Cluster& cluster = snapshot_.cluster;
  return snapshot_log(
      cluster, snapshot_setting(cluster, snapshot_.record.second).value_or(SnapshotSetting{}),
      read_now().wall);
}

void Verification::measure_room() {
  // The cache is a volume too.
  restic_ = ResticRun(snapshot_.loop, snapshot_.cluster, snapshot_.repository,
                      {.script = "stat -f -c '%a %b %S' /cache"},
                      [this](const Result<std::string>& figures) {
                        figures ? list(scratch_room(*figures)) : finish(fail(figures.error()));
                      });
}

void Verification::list(int64_t room) {
  const VerifyRecord last = log().verification(snapshot_.record.project);
  sample_.emplace(budget_, room, last.cursor, last.damage.files);
  std::map<size_t, std::vector<std::string>> all;
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) all[i] = {};
  const auto each = [this](const ListedFile& file) {
    if (file.type != "file") return;
    sample_->add(file.part, file.location, file.bytes);
    if (file.location.starts_with("/images/")) saved_images_[file.location] = file.bytes;
  };
  restic_ = list_files(snapshot_, all, false, each,
                       [this](const Status& done) { done ? restore() : finish(done); });
}

void Verification::restore() {
  choice_ = sample_->choose();
  read_ = {snapshot_.record.snapshot,
           {},
           choice_.bytes,
           sample_->total_bytes(),
           choice_.whole ? sample_->total_files() : static_cast<int64_t>(choice_.files.size()),
           sample_->total_files()};
  if (read_.files == 0)
    return finish(
        fail("no file fits into the budget of " + size_text(budget_) +
             " and half of the room on Docker's disk. Free some space, or raise --budget"));
  ResticJob job{.script = {}, .mounts = {{"", kRestoreTarget, true}}};
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) {
    std::string options;
    for (const VerifySample::File& file : choice_.files)
      if (file.part == i) options += pattern_option("--include", file.location);
    if (choice_.whole || !options.empty())
      job.script += restore_line(i, {}, kRestoreTarget + ("/" + std::to_string(i)), options);
  }
  fetch(std::move(job), [this](const Status& fetched) {
    const Status whole = judge(fetched);
    if (!whole) return finish(whole);
    read_.complete() || read_.total_bytes > budget_ ? next_image() : read_rest();
  });
}

Status Verification::judge(const Status& fetched) const {
  const std::string losses = losses_text();
  return !fetched || losses.empty() ? fetched : fail(losses);
}

/// The budget allows more than the disk does.
void Verification::read_rest() {
  notes_.push_back("Docker's disk had room for " + size_text(read_.bytes) +
                   ", so the rest was read without being written");
  progress_ = "Reading the rest";
  report_ = RestoreReport(snapshot_.repository);
  ResticJob job;
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i)
    job.script += report_.line("restic dump --no-lock " + snapshot_.folder_word(i) + " /", i, {},
                               "/dev/null");
  fetch(std::move(job), [this](const Status& fetched) {
    read_.bytes = read_.total_bytes;
    read_.files = read_.total_files;
    fetched ? next_image() : finish(fetched);
  });
}

void Verification::next_image() {
  if (images_.empty()) return finish({});
  const ImagePin pin = images_.back();
  images_.pop_back();
  if (const auto saved = saved_images_.find("/" + snapshot_image_path(pin.key));
      saved != saved_images_.end())
    return saved->second > kLargestPartialArchive ? next_image() : read_archive(pin, saved->first);
  if (pin.built && pin.digest.empty())
    return finish(fail("image " + pin.name + " is neither in the snapshot nor in a registry"));
  progress_ = "Asking for image " + pin.name;
  const std::string name =
      pin.digest.empty() ? pin.name : ImageName::parse(pin.name).repository + "@" + pin.digest;
  call_ =
      client_of_host(snapshot_.loop, snapshot_.cluster, snapshot_.cluster.self())
          .request(json_request("GET", "/distribution/" + percent_encode(name) + "/json"),
                   {.timeout = kRegistryAnswers}, [this, name](const Result<HttpResponse>& answer) {
                     const auto known = body_or_error(answer);
                     const std::string why = known ? "" : known.error().message;
                     // A registry that wants a login, or does not answer, may well have it.
                     if (why.find("manifest unknown") != std::string::npos)
                       return finish(fail("its registry no longer has image " + name));
                     if (!known) notes_.push_back("image " + name + " was not checked: " + why);
                     next_image();
                   });
}

void Verification::read_archive(const ImagePin& pin, const std::string& location) {
  progress_ = "Reading image " + pin.name;
  archive_ = ImageArchive();
  ResticJob job;
  job.script = "restic dump --no-lock " + snapshot_.folder_word(0) + " " + shell_word(location);
  job.on_output = [this](std::string_view piece) { archive_.read(as_bytes(piece)); };
  restic_ =
      ResticRun(snapshot_.loop, snapshot_.cluster, snapshot_.repository, std::move(job),
                [this, name = pin.name](const Result<std::string>& done) {
                  if (done && archive_.state() == ImageArchive::State::kWhole) return next_image();
                  finish(fail(done ? "the snapshot has only a part of image " + name +
                                         ". Take a new one with `kith snapshot create`"
                                   : "cannot read image " + name + ": " + done.error().message));
                });
}

void Verification::finish(const Status& outcome) {
  const std::string& project = snapshot_.record.project;
  read_.at = read_now().wall;
  std::set<std::string> whole_files;
  for (const VerifySample::File& file : choice_.files) whole_files.insert(file.location);
  const VerifyRecord record =
      outcome ? log().verified(project, read_, whole_files, choice_.cursor)
              : log().unverified(project, snapshot_.record.snapshot, outcome.error());
  const Json answer = {{"bytes", read_.bytes}, {"total_bytes", read_.total_bytes},
                       {"files", read_.files}, {"total_files", read_.total_files},
                       {"notes", notes_},      {"damaged", !record.damage.snapshot.empty()}};
  snapshot_.cluster.write_action(
      snapshot_action(snapshot_.record.second, kVerifyActionPrefix) + project, to_json(record),
      guard_([this, outcome, answer = dump(answer)](const Status& written) {
        const Status& first = outcome ? written : outcome;
        end(first ? Result<std::string>(answer) : fail(first.error().message));
        if (const auto done = done_) done();
      }));
}

WeeklyVerification::WeeklyVerification(Loop& loop, Cluster& cluster, SnapshotSetting setting,
                                       std::string project, std::function<void()> done)
    : loop_(loop),
      cluster_(cluster),
      setting_(std::move(setting)),
      record_{std::move(project)},
      done_(std::move(done)) {
  record_.id = "verify";
  record_.second = setting_.repository.second;
  record_.snapshot =
      snapshot_log(cluster, setting_, read_now().wall).record(record_.project).good.id;
  listing_ =
      list_and_verify(loop, cluster, setting_, [this](const Result<std::vector<Snapshot>>& all) {
        all ? read(*all) : give_up(all.error());
      });
}

void WeeklyVerification::read(const std::vector<Snapshot>& all) {
  const auto found = std::ranges::find(all, record_.snapshot, &Snapshot::id);
  if (found == all.end() || !found->good) return give_up({{}, "it is not in the repository"});
  for (const SnapshotPart& part : found->parts)
    record_.parts.push_back({part.restic_id, part.node});
  reading_.emplace(loop_, cluster_, setting_.repository, record_, [this] {
    const auto& source = reading_->source();
    if (!source) return give_up(source.error());
    verification_.emplace(OpenSnapshot{loop_, cluster_, setting_.repository, record_, *source},
                          kDefaultVerifyBudget, done_);
  });
}

void WeeklyVerification::give_up(const Error& why) {
  cluster_.write_action(snapshot_action(record_.second, kVerifyActionPrefix) + record_.project,
                        to_json(snapshot_log(cluster_, setting_, read_now().wall)
                                    .unverified(record_.project, record_.snapshot, why)),
                        guard_([done = done_](const Status&) { done(); }));
}

}  // namespace kith
