#include "setup/leftovers.h"

#include <algorithm>
#include <memory>

#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "cluster/host_calls.h"
#include "copier/checkpoint/checkpoint_store.h"
#include "copier/places.h"
#include "copier/points/points.h"
#include "copier/send/zfs_snapshots.h"
#include "engine/docker/log_rotation.h"
#include "io/http.h"
#include "io/standby_marker.h"
#include "overlay/vxlan/engine_networks.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/rehearsal.h"
#include "snapshots/restic/restic.h"
#include "state/in_place.h"

namespace kith::setup {
namespace {

constexpr const char* kComposeProjectLabel = "com.docker.compose.project";

/// The copier's view of its copies, for the removals that outlast the search.
struct CopyShelf {
  CopyShelf(const Config& config, const std::string& folder, copier::LedgerState state)
      : engine(config.engine.docker_socket),
        ledger(folder, std::move(state), [] {}),
        places(folder, ledger, engine, config.data_dir) {}

  copier::Engine engine;
  copier::Ledger ledger;
  copier::Places places;
};

std::vector<std::string> names_in_folder(const std::string& folder) {
  std::vector<std::string> out;
  if (const auto open = copier::open_root(folder))
    (void)copier::each_name(open->get(),
                            [&](const char* name) { return out.emplace_back(name), Status{}; });
  std::ranges::sort(out);
  return out;
}

/// The copy of a folder lies in a hidden folder of its own.
std::string hiding_place(const std::string& standby) {
  const std::string outer = copier::parent_of(standby);
  return outer.substr(outer.rfind('/') + 1).starts_with(kStandbyFolder) ? outer : standby;
}

class LeftoverSearch {
 public:
  LeftoverSearch(std::shared_ptr<CopyShelf> shelf, const Elsewhere* elsewhere)
      : shelf_(std::move(shelf)), state_(shelf_->ledger.state()), elsewhere_(elsewhere) {}

  Result<std::vector<Leftover>> run() {
    std::vector<StorageItem> definitions;
    for (const auto& [item, copy] : state_.copies) {
      if (copy.role != CopyRole::kStandby) continue;
      is_definition(item) ? definitions.push_back(item) : add_standby_copy(item, copy);
    }
    add_definitions(std::move(definitions));
    add_kept_copies();
    add_copiers_files();
    const auto containers = list("/containers/json?all=1");
    const auto images = containers ? list("/images/json") : containers;
    const auto networks = images ? list("/networks") : images;
    const auto named = networks ? list("/volumes") : networks;
    if (!named) return fail(named.error());
    add_tags(*images, *containers);
    add_networks(*networks, *containers);
    for (const Json& volume : field(*named, {"Volumes"}))
      if (const std::string name = text_at(volume, "Name"); name.starts_with("kith-restic-"))
        out_.push_back(
            {"volume " + name + ", a cache for snapshots", {}, deletion("/volumes/" + name)});
    return std::move(out_);
  }

 private:
  [[nodiscard]] Result<Json> list(const std::string& target) const {
    const auto body = shelf_->engine.ask("GET", target);
    return body ? parse_json(*body, SIZE_MAX) : fail(body.error());
  }

  [[nodiscard]] std::function<Status()> deletion(const std::string& target) const {
    return [shelf = shelf_, target] {
      const auto done = shelf->engine.ask("DELETE", target);
      return done || done.error().code == ErrorCode::kNotFound ? Status{} : fail(done.error());
    };
  }

  [[nodiscard]] std::function<Status()> discarding(std::vector<StorageItem> items) const {
    return [shelf = shelf_, discarded = std::move(items)] {
      for (const StorageItem& item : discarded) {
        if (Status done = shelf->places.discard(item); !done) return done;
        shelf->places.remove_marker(item);
      }
      return Status{};
    };
  }

  // --- The copier's
  // -------------------------------------------------------------------------------

  void add_standby_copy(const StorageItem& item, const Copy& copy) {
    const copier::Places& places = shelf_->places;
    const std::string path = places.locate(item, copy);
    const std::string marker = places.marker_path(item);
    Leftover& one =
        out_.emplace_back(Leftover{"the standby copy of " + item.text() + " in " +
                                   (path.empty() ? places.standby(item, copy) : path) +
                                   (is_standby_marker(marker) ? ", and the link " + marker : "")});
    if (path.empty())
      one.why = "it cannot be found. Its disk may not be mounted";
    else if (path != places.standby(item, copy))
      one.why = "this host's own programs may use it there";
    else if (elsewhere_ != nullptr)
      one.why = why_kept_data_needs(item, state_.kept);
    if (elsewhere_ != nullptr && one.why.empty()) one.why = elsewhere_->why_needed(item, copy);
    if (elsewhere_ != nullptr && one.why.empty()) one.remove = discarding({item});
    if (path == places.standby(item, copy)) one.paths = {hiding_place(path)};
    if (!one.paths.empty() && is_standby_marker(marker)) {
      if (item.kind == StorageItem::Kind::kPath)
        one.paths.push_back(marker);
      else
        one.volume = item.name;
    }
    keeps_standby_ = keeps_standby_ || (!one.remove && !copy.at_own_path);
  }

  /// Data is of little use without the containers that wrote it, so they stay while any does.
  void add_definitions(std::vector<StorageItem> items) {
    std::string why = keeps_standby_ && elsewhere_ != nullptr ? "standby copies stay too" : "";
    if (items.empty()) return;
    for (const StorageItem& item : project_definitions(items))
      if (elsewhere_ != nullptr && why.empty())
        why = elsewhere_->why_needed(item, state_.copies.at(item));
    const std::vector<std::string> projects = projects_defined_in(items);
    Leftover& one = out_.emplace_back(
        Leftover{"the settings and environment variables of the containers of " +
                     (projects.empty() ? "another host" : listed(projects)) + ", in " +
                     copier::parent_of(state_.copies.at(items.front()).path) + "/" +
                     std::string(kStandbyFolder) + "*",
                 why});
    for (const StorageItem& item : items)
      one.paths.push_back(hiding_place(shelf_->places.standby(item, state_.copies.at(item))));
    guests_.insert(projects.begin(), projects.end());
    if (elsewhere_ != nullptr && why.empty())
      one.remove = discarding(std::move(items));
    else
      keeps_standby_ = true;
  }

  void add_kept_copies() {
    for (const KeptCopy& kept : state_.kept)
      if (copier::name_exists(kept.path))
        out_.push_back({"the kept data of " + kept.item.text() + " in " + kept.path +
                            (kept.bytes < 0 ? "" : ", " + size_text(kept.bytes)),
                        "no other host has these files",
                        {},
                        {kept.path}});
    for (const copier::Replacement& one : state_.replacements)
      for (const copier::Swap& swap : one.swaps) {
        if (!copier::name_exists(swap.stage)) continue;
        Leftover& stage = out_.emplace_back(
            Leftover{"the download of a restore of " + swap.item.text() + " in " + swap.stage});
        if (one.under_way())
          stage.why = "that restore was interrupted, and only kith can put the old data back";
        else
          stage.remove = [swap] { return swap.remove_stage(); };
      }
  }

  /// The ledger stays, since it says which host's data is the newer one.
  void add_copiers_files() {
    const std::string folder = shelf_->places.folder();
    std::vector<std::string> working;
    std::vector<std::string> points;
    for (const std::string& name : names_in_folder(folder)) {
      const std::string path = folder + "/" + name;
      const auto is = [&](std::string_view prefix) { return name.starts_with(prefix); };
      if (is(copier::kCheckpointPrefix))
        add_checkpoint(path);
      else if (const std::string snapshot = copier::noted_snapshot(path); !snapshot.empty())
        out_.push_back({"the ZFS snapshot " + snapshot,
                        "`zfs destroy " + shell_word(snapshot) + "` removes it"});
      else if (is(copier::kPointsPrefix))
        points.push_back(path);
      else if (is("files-") && name.ends_with(".json"))
        add_project_files(path);
      else if (is("manifest-") || is("rounds-") || is("journal-") || is("restore-"))
        working.push_back(path);
      else if ((is("copy-") || is("kept-")) && !is_known(path))
        out_.push_back({path, "kith has no record of whose data that is"});
    }
    add_points(points);
    if (working.empty()) return;
    Leftover& one = out_.emplace_back(Leftover{"the copier's logs and file lists in " + folder});
    // kith needs them to put back the data of an interrupted restore.
    const bool restoring =
        std::ranges::any_of(state_.replacements, &copier::Replacement::under_way);
    if (!restoring) one.paths = working;
    if (keeps_standby_ || restoring) {
      if (elsewhere_ != nullptr) one.why = "they may have the last writes of a copy that stays";
      return;
    }
    one.remove = [shelf = shelf_, working]() -> Status {
      // An earlier removal may have failed.
      for (const auto& [item, copy] : shelf->ledger.state().copies)
        if (copy.role == CopyRole::kStandby && !copy.at_own_path)
          return fail("a standby copy stays");
      for (const std::string& path : working)
        if (Status removed = copier::remove_tree(path); !removed) return removed;
      return {};
    };
  }

  void add_points(const std::vector<std::string>& homes) {
    if (homes.empty()) return;
    std::set<std::string> places;
    std::vector<std::string> paths;
    for (const std::string& home : homes) {
      std::error_code missing;
      const std::string real = std::filesystem::canonical(home, missing).string();
      paths.push_back(home);
      if (!missing && std::filesystem::is_symlink(home, missing)) paths.push_back(real);
      places.insert(copier::parent_of(paths.back()));
    }
    out_.push_back({"the restore points in " + listed(std::vector(places.begin(), places.end())),
                    {},
                    [homes]() -> Status {
                      for (const std::string& home : homes)
                        if (Status removed = copier::PointStore(home).clear(); !removed)
                          return removed;
                      return {};
                    },
                    paths});
  }

  [[nodiscard]] bool is_known(const std::string& path) const {
    return std::ranges::count(state_.kept, path, &KeptCopy::path) != 0 ||
           std::ranges::any_of(state_.copies, [&](const auto& one) {
             return one.second.role == CopyRole::kStandby &&
                    shelf_->places.standby(one.first, one.second) == path;
           });
  }

  void add_checkpoint(const std::string& folder) {
    std::string places = folder;
    for (const std::string& name : names_in_folder(folder))
      if (const std::string entry = folder + "/" + name; copier::folder_of_entry(entry) != entry)
        places += " and " + copier::folder_of_entry(entry);
    out_.push_back({"the working copy of the last snapshot in " + places, {}, [folder] {
                      const Status removed = copier::remove_entries(folder, {});
                      return removed ? copier::remove_tree(folder) : removed;
                    }});
  }

  /// `memory`: what copier/project/file_sync has noted of a converted project.
  void add_project_files(const std::string& memory) {
    const Json noted = Json::parse(copier::read_file(memory).value_or(""), nullptr, false);
    if (field(noted, {"primary"}) == true) return;
    for (const auto& file : field(noted, {"files"}).items())
      if (copier::name_exists(file.key()) && copier::identity_of(file.key()).empty())
        out_.push_back({"the project file " + file.key(), "you may have edited it here"});
  }

  // --- Docker's
  // -----------------------------------------------------------------------------------

  void add_tags(const Json& images, const Json& containers) {
    for (const Json& image : images) {
      const std::string id = text_at(image, "Id");
      std::vector<std::string> tags = texts_at(image, "RepoTags");
      for (const std::string& tag : tags)
        if (tag.starts_with("restic/restic:"))
          out_.push_back(
              {"image " + tag, "you may use it too. `docker rmi " + tag + "` removes it"});
      const bool named = std::erase_if(tags, [](const std::string& tag) {
                           return key_of_fetched_tag(tag).empty();
                         }) != 0;
      const bool used = std::any_of(containers.begin(), containers.end(),
                                    [&](const Json& one) { return text_at(one, "ImageID") == id; });
      for (const std::string& tag : tags) {
        Leftover& one = out_.emplace_back(Leftover{"image tag " + tag});
        // Docker deletes an image with its last tag.
        if (named || (!used && elsewhere_ != nullptr && elsewhere_->images.contains(id)))
          one.remove = deletion("/images/" + tag);
        else if (elsewhere_ != nullptr)
          one.why = used ? "a container uses it, and it has no other name"
                         : "no other host has confirmed that it has this image";
      }
    }
  }

  /// Also those that a takeover has made for the projects of another host.
  void add_networks(const Json& networks, const Json& containers) {
    for (const Json& network : networks) {
      const std::string name = text_at(network, "Name");
      const Json& labels = field(network, {"Labels"});
      const std::string project = text_at(labels, kComposeProjectLabel);
      if (!labels.contains(kNetworkLabel) && !guests_.contains(project)) continue;
      Leftover& one = out_.emplace_back(Leftover{"network " + name});
      // kith's own containers leave with the agent, and Docker refuses while one is left.
      if (std::any_of(containers.begin(), containers.end(), [&](const Json& container) {
            return field(container, {"NetworkSettings", "Networks"}).contains(name) &&
                   !field(container, {"Labels"}).contains("io.kith.task");
          }))
        one.why = "a container is on it";
      else
        one.remove = deletion("/networks/" + text_at(network, "Id"));
    }
  }

  std::shared_ptr<CopyShelf> shelf_;
  copier::LedgerState state_;
  const Elsewhere* elsewhere_;
  std::set<std::string> guests_;  ///< the projects of which this host is a standby
  bool keeps_standby_ = false;
  std::vector<Leftover> out_;
};

}  // namespace

Result<std::vector<Leftover>> find_leftovers(const Config& config, const Elsewhere* elsewhere) {
  if (config.engine.docker_socket.empty()) return std::vector<Leftover>{};
  const auto root = copier::Engine(config.engine.docker_socket).root_dir();
  if (!root) return fail(root.error());
  const std::string folder = copier::copies_folder(*root);
  auto state = copier::Ledger::read(folder);
  if (!state) return fail(state.error());
  return LeftoverSearch(std::make_shared<CopyShelf>(config, folder, std::move(*state)), elsewhere)
      .run();
}

void remove_probes(const Config& config) {
  if (config.engine.docker_socket.empty()) return;
  const copier::Engine engine(config.engine.docker_socket);
  if (!engine.ask("GET", "/_ping")) return;
  protected_host::Rehearsal(config.engine.docker_socket, config.data_dir).clean_up(true);
  protected_host::remove_canary(engine);
  // Docker removes a container of restic by itself only once it has run.
  const Json of_restic = {{"label", Json::array({kResticLabel})}};
  (void)engine.ask("POST", "/containers/prune?filters=" + percent_encode(dump(of_restic)));
  (void)engine.ask("DELETE", std::string("/containers/") + kLogProbe);
  if (const auto root = engine.root_dir())
    (void)copier::destroy_left_snapshots(copier::copies_folder(*root));
}

}  // namespace kith::setup
