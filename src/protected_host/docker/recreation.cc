#include "protected_host/docker/recreation.h"

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <shared_mutex>

#include "base/json.h"
#include "io/http.h"
#include "io/in_parallel.h"
#include "io/standby_marker.h"
#include "protected_host/translation.h"

namespace kith::protected_host {
namespace {

bool uses_tag(const Definition& definition, const std::string& tag) {
  return definition.tags.contains(tag) ||
         std::ranges::count(definition.containers, tag, &Container::tag) != 0;
}

class Recreation {
 public:
  Recreation(DockerState& docker, const Create& order)
      : docker_(docker), order_(order), definitions_(order.definitions) {
    for (const Creation& one : order.jobs)
      jobs_.push_back({one.project, &one.recorded, one.id, {}, one.error});
  }

  Result<std::vector<Creation>> run() {
    make_links();
    make_entry_links();
    if (Status found = find_images(); !found) return fail(found.error());
    remove_replaced();
    provide_volumes();
    remove_networks();
    inject_into_twins();
    while (create_next()) {
    }
    for (const auto& [name, network] : order_.networks) (void)provide_network(name);
    docker_.note({.images = true});
    if (Status read = docker_.refresh(); !read) return fail(read.error());
    std::vector<Creation> out;
    for (Job& job : jobs_) {
      check_image(job);
      out.push_back({job.project, *job.recorded, job.id, job.error});
    }
    return out;
  }

 private:
  struct Job {
    std::string project;
    const Container* recorded;
    std::string id = {};  ///< here
    std::string image_id = {};
    std::string error = {};
    std::string manifest = {};
    bool has_digest = false;  ///< its image's name has one, which means that image here

    [[nodiscard]] bool open() const { return id.empty() && error.empty(); }
  };

  struct NetworkWork {
    std::once_flag once;
    std::string error;
  };

  void fail_project(const std::string& project, const std::string& why) {
    for (Job& job : jobs_)
      if (job.project == project && job.error.empty()) job.error = why;
  }

  [[nodiscard]] bool lacks_partner(const Job& job) const {
    return std::ranges::any_of(jobs_, [&](const Job& other) {
      return other.id.empty() && job.recorded->partners.contains(other.recorded->name);
    });
  }

  /// Docker would make an empty folder in the place of a missing link.
  void make_links() {
    namespace fs = std::filesystem;
    for (const auto& [project, definition] : definitions_)
      for (const auto& [link, place] : definition.links) {
        std::error_code failed;
        if (fs::equivalent(link, place, failed)) continue;
        remove_standby_marker(link);
        if (fs::is_directory(fs::symlink_status(link, failed)))
          fs::remove(link, failed);  // if empty
        fs::create_directories(fs::path(link).parent_path(), failed);
        fs::create_symlink(place, link, failed);
        if (std::error_code unknown; failed && !fs::equivalent(link, place, unknown) &&
                                     fs::read_symlink(link, unknown) != place)
          fail_project(project, link + " must lead to " + place + ": " + failed.message());
      }
  }

  /// No item holds these. The host's own programs may have changed one that containers only read.
  void make_entry_links() {
    namespace fs = std::filesystem;
    for (const auto& [project, definition] : definitions_)
      for (const auto& [link, recorded] : definition.entry_links) {
        const auto& [text, writes] = recorded;
        std::error_code failed;
        if (fs::is_symlink(link, failed) && writes && fs::read_symlink(link, failed) != text)
          fs::remove(link, failed);
        fs::create_directories(fs::path(link).parent_path(), failed);
        fs::create_symlink(text, link, failed);
        if (failed && failed != std::errc::file_exists)
          fail_project(project, link + " must lead to " + text + ": " + failed.message());
      }
  }

  void remove_replaced() {
    std::vector<std::pair<std::string, std::string>> all;  // project and ID
    for (const auto& [project, ids] : order_.replaced) {
      const auto doomed = std::ranges::find_if(jobs_, [&, &name = project](const Job& job) {
        return job.project == name && job.recorded->wanted && !job.error.empty();
      });
      if (doomed != jobs_.end())
        fail_project(project, std::string(doomed->error));
      else
        for (const std::string& id : ids) all.emplace_back(project, id);
    }
    std::vector<Status> ends(all.size());
    in_parallel(all.size(), [&](size_t i) { ends[i] = docker_.remove(all[i].second); });
    for (size_t i = 0; i < all.size(); ++i)
      if (ends[i])
        removed_.insert(all[i].second);
      else
        fail_project(all[i].first, ends[i].error().message);
  }

  /// Docker would also remove one that a stopped container is on, which could then never start.
  void remove_networks() {
    for (const auto& [name, network] : order_.networks) {
      NetworkWork& work = networks_[name];
      if (!network.removes() || !docker_.view.networks.contains(name)) continue;
      const auto uses_it = [&, &wanted = name](const auto& one) {
        return one.second.networks.contains(wanted) && !removed_.contains(one.first);
      };
      const auto gone =
          std::ranges::any_of(docker_.view.containers, uses_it)
              ? fail("a container of an earlier turn is still on it")
              : docker_.engine.ask("DELETE", "/networks/" + docker_.view.networks.at(name).id);
      if (!gone) std::call_once(work.once, [&] { work.error = gone.error().message; });
    }
  }

  /// Empty if it exists. Docker creates networks one by one, and containers meanwhile.
  std::string provide_network(const std::string& name) {
    if (!order_.networks.contains(name) || !order_.networks.at(name).creates()) return {};
    const Provision& network = order_.networks.at(name);
    NetworkWork& work = networks_.at(name);
    std::call_once(work.once, [&] {
      const std::lock_guard alone(networking_);
      auto made = docker_.engine.ask("POST", "/networks/create", network.request);
      if (!made && network.movable) {
        Json any_subnet = Json::parse(network.request, nullptr, false);
        any_subnet.erase("IPAM");
        made = docker_.engine.ask("POST", "/networks/create", dump(any_subnet));
      }
      if (!made) work.error = made.error().message;
    });
    return work.error.empty() ? "" : "network " + name + ": " + work.error;
  }

  void provide_volumes() {
    for (const auto& [name, volume] : order_.volumes) {
      Status done = volume.removes() ? docker_.engine.remove(name) : Status{};
      if (done && volume.creates())
        if (const auto made = docker_.engine.ask("POST", "/volumes/create", volume.request); !made)
          done = fail(made.error());
      const StorageItem item{StorageItem::Kind::kVolume, name};
      for (Job& job : jobs_)
        if (!done && job.open() && job.recorded->mounts.contains(item))
          job.error = item.text() + ": " + done.error().message;
    }
  }

  [[nodiscard]] Result<std::string> set_tag(const std::string& tag, const std::string& id) const {
    const ImageName name = ImageName::parse(tag);
    return docker_.engine.ask("POST", "/images/" + id +
                                          "/tag?repo=" + percent_encode(name.repository) +
                                          "&tag=" + percent_encode(name.tag));
  }

  /// The owner's next `compose up` must not go back to an older image that a tag means here.
  Status find_images() {
    for (Job& job : jobs_) {
      const auto id = docker_.local_id(job.recorded->image);
      if (!id) return fail(id.error());
      job.image_id = *id;
      job.manifest = docker_.manifest_of(*id);
      if (job.open() && id->empty())
        job.error =
            "this host lacks the image that it ran, " + job.recorded->image.name +
            ". If no host has it, run `docker compose up -d`, also if you then remove the project";
      if (!job.recorded->tag.empty() && !id->empty()) tags_[job.recorded->tag] = *id;
      if (const std::string& name = job.recorded->image.name; name.find('@') != std::string::npos)
        job.has_digest = docker_.image(name, name).value_or(UnitImage{}).id == *id;
    }
    for (const auto& [project, definition] : definitions_)
      for (const auto& [tag, image] : definition.tags) {
        const auto id = docker_.local_id(image);
        if (!id) return fail(id.error());
        if (!id->empty() || !tags_.contains(tag)) tags_[tag] = *id;
      }
    for (auto& [tag, id] : tags_) {
      const auto now = docker_.image(tag, tag);
      if (now && now->id == id) continue;
      if (order_.hosts_tags.contains(tag)) {
        id = now ? now->id : "";
        continue;
      }
      const auto set =
          id.empty() ? docker_.engine.ask("DELETE", "/images/" + percent_encode(tag) + "?force=1")
                     : set_tag(tag, id);
      for (const auto& [project, definition] : definitions_)
        if (!set && !id.empty() && uses_tag(definition, tag))
          fail_project(project, "image " + tag + ": " + set.error().message);
    }
    return {};
  }

  /// Not even for a moment does the tag of one of this host's own projects mean another image.
  [[nodiscard]] bool goes_by_id(const Job& job) const {
    const std::string& tag = job.recorded->tag;
    if (tag.empty()) return !job.has_digest;
    return order_.hosts_tags.contains(tag) && tags_.at(tag) != job.image_id;
  }

  /// Under its tag, which Compose and updaters expect, and from the very image that it ran.
  Result<std::string> create_from_tag(const Job& job, const std::string& body) {
    const auto ask = [&] {
      return docker_.engine.ask("POST", "/containers/create?name=" + job.recorded->name, body);
    };
    const std::string& tag = job.recorded->tag;
    if (tag.empty() || goes_by_id(job) || tags_.at(tag) == job.image_id) {
      const std::shared_lock beside_others(tagging_);
      return ask();
    }
    const std::unique_lock alone(tagging_);
    auto made = set_tag(tag, job.image_id);
    if (made) made = ask();
    (void)set_tag(tag, tags_.at(tag));
    return made;
  }

  [[nodiscard]] Status inject(const Container& recorded, const std::string& id) const {
    for (const std::string& archive : recorded.injected)
      if (const auto put =
              docker_.engine.ask("PUT", "/containers/" + id + "/archive?path=/",
                                 std::string(as_text(from_base64(archive).value_or(Bytes{}))));
          !put)
        return fail(put.error());
    return {};
  }

  /// A container from an earlier turn has the secrets of that time.
  void inject_into_twins() {
    in_parallel(jobs_.size(), [&](size_t i) {
      Job& job = jobs_[i];
      if (job.id.empty() || !job.error.empty()) return;
      if (const Status put = inject(*job.recorded, job.id); !put) job.error = put.error().message;
    });
  }

  void create(Job& job, const std::map<std::string, std::string>& ids) {
    for (const std::string& network : job.recorded->networks)
      if (job.error = provide_network(network); !job.error.empty()) return;
    const CreateRequest request = create_request(
        *job.recorded, docker_.view.host,
        {ids, job.image_id, definitions_.at(job.project).address, goes_by_id(job), job.manifest});
    auto step = create_from_tag(job, request.body);
    const std::string id = text_at(Json::parse(step.value_or(""), nullptr, false), "Id");
    for (const auto& [network, body] : request.connects)
      if (step)
        step =
            docker_.engine.ask("POST", "/networks/" + percent_encode(network) + "/connect", body);
    if (const Status put = step ? inject(*job.recorded, id) : Status{}; !put)
      step = fail(put.error());
    if (step && !id.empty()) return void(job.id = id);
    job.error = step ? "Docker has named no container" : step.error().message;
    if (!id.empty()) (void)docker_.remove(id);
  }

  /// All whose partners exist. False if there was none.
  bool create_next() {
    std::map<std::string, std::string> ids;
    std::vector<Job*> ready;
    for (Job& job : jobs_) {
      if (!job.id.empty()) ids[job.recorded->name] = job.id;
      if (job.open() && !lacks_partner(job)) ready.push_back(&job);
    }
    in_parallel(ready.size(), [&](size_t i) { create(*ready[i], ids); });
    return !ready.empty();
  }

  void check_image(Job& job) {
    const Inspected* seen = docker_.view.find(job.id);
    if (seen == nullptr || seen->image.id == job.image_id ||
        seen->image.key == job.recorded->image.key || seen->image.key.empty())
      return;
    (void)docker_.remove(job.id);
    job.error = "its tag was moved meanwhile";
  }

  DockerState& docker_;
  const Create& order_;
  const std::map<std::string, Definition>& definitions_;
  std::vector<Job> jobs_;
  std::map<std::string, std::string> tags_;  ///< the ID that each is to mean
  std::shared_mutex tagging_;
  std::set<std::string> removed_;  ///< containers
  std::map<std::string, NetworkWork> networks_;
  std::mutex networking_;
};

}  // namespace

Result<std::vector<Creation>> recreate(DockerState& docker, const Create& order) {
  return Recreation(docker, order).run();
}

}  // namespace kith::protected_host
