#include "snapshots/restic/setting_change.h"

#include "base/json.h"
#include "snapshots/restic/rclone_config.h"
#include "snapshots/restic/repository_keys.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restic/version_check.h"

namespace kith {
namespace {

/// Just above the time after which restic says that a server does not answer.
constexpr Duration kRepositoryPatience = std::chrono::seconds(35);
/// It may have to fetch restic's image first.
constexpr Duration kOtherHostPatience = std::chrono::minutes(12);

/// `restic init` creates an S3 bucket, but restic has no exit status for a missing one.
bool repository_is_missing(const Error& error) {
  return error.code == ErrorCode::kNotFound ||
         error.message.find("The specified bucket does not exist") != std::string::npos;
}

/// Both `cat config` and `init --json` print the ID.
ResticRun ask_repository_id(Loop& loop, Cluster& cluster, Repository repository,
                            const std::string& script, Duration patience, Repository* renewed,
                            ResticRun::Done done) {
  const auto renew = [renewed](const std::string& config) {
    if (renewed != nullptr) renewed->files[kRcloneConfig] = config;
  };
  return {loop,
          cluster,
          std::move(repository),
          {.script = script, .stall = patience, .impatient = true, .on_rclone_config = renew},
          [done = std::move(done)](const Result<std::string>& output) {
            if (!output) return done(output);
            const std::string id = text_of(member(parse_json(*output).value_or(Json()), "id"));
            id.empty() ? done(fail("restic has named no repository")) : done(id);
          }};
}

}  // namespace

ResticRun open_repository(Loop& loop, Cluster& cluster, Repository repository, ResticRun::Done done,
                          Repository* renewed) {
  return ask_repository_id(loop, cluster, std::move(repository),
                           std::string(kResticVersionCheck) + "restic cat config --no-lock",
                           kRepositoryPatience, renewed, std::move(done));
}

void remove_snapshot_secrets(Cluster& cluster, bool second, uint64_t number,
                             const Cluster::Done& done) {
  const auto secrets = snapshot_secrets(cluster, second);
  if (secrets.empty() || secrets.begin()->first >= number) return done({});
  cluster.remove_data(DataKind::kSecret, secrets.begin()->second.doc->id,
                      [&cluster, second, number, done](const Status& removed) {
                        removed ? remove_snapshot_secrets(cluster, second, number, done)
                                : done(removed);
                      });
}

void store_snapshot_setting(Cluster& cluster, const SnapshotSetting& setting,
                            const Cluster::Done& done) {
  const bool second = setting.repository.second;
  // By the clock, so that the secret in an old backup does not replace a later one.
  uint64_t number = read_now().wall.ms / 1000;
  for (const auto& [other, secret] : snapshot_secrets(cluster, second))
    number = std::max(number, other + 1);
  cluster.create_data(
      DataKind::kSecret,
      std::string(second ? kSecondSecretPrefix : kSnapshotSecretPrefix) + std::to_string(number),
      {}, to_base64(as_bytes(to_json(setting))), {},
      [&cluster, second, number, done](const Result<std::string>& id) {
        id ? remove_snapshot_secrets(cluster, second, number, done) : done(fail(id.error()));
      });
}

SettingChange::SettingChange(Loop& loop, Cluster& cluster, ImageResolver& images,
                             SnapshotSetting setting, Choice choice, Done done)
    : loop_(loop),
      cluster_(cluster),
      setting_(std::move(setting)),
      choice_(choice),
      done_(std::move(done)) {
  loop.post(
      guard_([this, &images] { choice_.tries ? resolve_image(images) : store(known_control()); }));
}

SnapshotControl SettingChange::known_control() const {
  return snapshot_control(snapshot_actions(cluster_, setting_.repository.second, kControlAction));
}

void SettingChange::end(const Status& status) {
  calls_.clear();
  const Done done = std::move(done_);
  status ? done(notes_) : done(fail(status.error()));
}

void SettingChange::resolve_image(ImageResolver& images) {
  ImagePin& pin = setting_.repository.image;
  if (const std::string digest = ImageName::parse(pin.name).digest; !digest.empty())
    pin = pin_to_digest(pin.name, digest);
  if (!pin.pending()) return open();
  images.resolve({ImageQuery::Occasion::kDeploy, pin.name},
                 guard_([this, &pin](const Result<ResolvedImage>& resolved) {
                   if (!resolved) return end(fail(resolved.error()));
                   pin = resolved->pin.value_or(pin);
                   open();
                 }));
}

void SettingChange::open() {
  run_ = open_repository(
      loop_, cluster_, setting_.repository,
      [this](const Result<std::string>& id) {
        if (!id)
          return repository_is_missing(id.error()) && !choice_.existing ? initialise()
                                                                        : end(fail(id.error()));
        setting_.repository_id = *id;
        const bool second = setting_.repository.second;
        if (const auto other = snapshot_setting(cluster_, !second);
            other && other->repository_id == *id)
          return end(
              fail(ErrorCode::kConflict,
                   setting_.repository.location() + " is the " + (second ? "first" : "second") +
                       " repository, or a copy of its files. " +
                       (second ? "Name an empty place"
                               : "To make it the first, run `kith snapshot off --second` before")));
        ask_others();
      },
      &setting_.repository);
}

void SettingChange::initialise() {
  run_ = ask_repository_id(
      loop_, cluster_, setting_.repository, "restic init --json", std::chrono::minutes(5),
      &setting_.repository, [this](const Result<std::string>& id) {
        if (!id) return end(fail(id.error()));
        setting_.repository_id = *id;
        created_ = true;
        notes_.push_back("Created a repository at " + setting_.repository.location() +
                         ". Keep its address and password outside the "
                         "cluster: nothing can be restored without them");
        ask_others();
      });
}

void SettingChange::ask_others() {
  for (const NodeEntry& node : docker_hosts(cluster_)) {
    if (node.self) continue;
    const auto call = calls_.emplace(calls_.end());
    *call = client_of_host(loop_, cluster_, node.view.id)
                .request(json_request("POST", "/kith/v1/snapshots/try", to_json(setting_)),
                         {.timeout = kOtherHostPatience},
                         [this, call, name = node.view.name](const Result<HttpResponse>& answer) {
                           if (const auto tried = body_or_error(answer); !tried) {
                             notes_.push_back(
                                 name + " cannot use the repository: " + tried.error().message);
                             if (!choice_.force)
                               return end(fail(ErrorCode::kUnavailable,
                                               notes_.back() + ". Every host with Docker needs it; "
                                                               "--force goes on without this one"));
                           }
                           calls_.erase(call);
                           if (calls_.empty()) list_keys();
                         });
  }
  if (calls_.empty()) list_keys();
}

/// The other repository's next snapshot must already leave this one's files out.
void SettingChange::list_keys() {
  if (!snapshot_setting(cluster_, !setting_.repository.second)) return look_for_snapshots();
  run_ = {loop_,
          cluster_,
          setting_.repository,
          {.script = kListKeysScript,
           .stall = std::chrono::minutes(5),
           .impatient = true,
           .hurried = true},
          [this](const Result<std::string>& list) {
            if (!list) return end(fail(list.error()));
            keys_ = key_names(*list);
            look_for_snapshots();
          }};
}

/// The empty projects of a new cluster must not become the latest snapshots of a lost one.
void SettingChange::look_for_snapshots() {
  const SnapshotControl known = known_control();
  if (known.repository_id == setting_.repository_id) return store(known);
  // Both repositories have one series, so that they can change places.
  const std::string series =
      snapshot_control(snapshot_actions(cluster_, false, kControlAction)).series;
  const SnapshotControl fresh{known.sequence, setting_.repository_id,
                              SnapshotControl::State::kActive,
                              series.empty() ? random_token() : series, read_now().wall};
  if (created_) return store(fresh);
  run_ = list_snapshots(
      loop_, cluster_, setting_.repository,
      [this, fresh](const Result<std::vector<Snapshot>>& all) {
        if (!all) return end(fail(all.error()));
        SnapshotControl control = fresh;
        if (!all->empty() && all->back().run.series != control.series)
          control.state = SnapshotControl::State::kUnconfirmed;
        // The rules under which they were kept are gone.
        if (!choice_.names_keep && std::ranges::any_of(*all, [&](const Snapshot& one) {
              return one.run.series == control.series;
            })) {
          setting_.keep.all = true;
          notes_.emplace_back(
              "The repository has earlier snapshots of this cluster. None is removed until you run "
              "`" +
              snapshot_command("setup", setting_.repository.second) + " --keep RULES`");
        }
        store(control);
      });
}

void SettingChange::store(SnapshotControl control) {
  ++control.sequence;
  if (!keys_.empty())
    record_keys(cluster_, setting_.repository.second, setting_.repository_id, keys_);
  // The setting is last, because every host looks at once for what it makes due.
  const auto store_setting = guard_([this](const Status& postponed) {
    if (!postponed) return end(postponed);
    store_snapshot_setting(cluster_, setting_,
                           guard_([this](const Status& stored) { end(stored); }));
  });
  cluster_.write_action(snapshot_action(setting_.repository.second, kControlAction),
                        to_json(control), guard_([this, store_setting](const Status& written) {
                          written ? postpone_expiry(cluster_, setting_, store_setting)
                                  : end(written);
                        }));
}

}  // namespace kith
