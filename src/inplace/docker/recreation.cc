#include "inplace/docker/recreation.h"

#include <algorithm>
#include <mutex>
#include <shared_mutex>

#include "base/json_path.h"
#include "failover/storage_groups.h"
#include "inplace/docker/project_reader.h"
#include "io/http.h"
#include "io/in_parallel.h"

namespace kith::inplace {
namespace {

class Recreation {
 public:
  Recreation(DockerState& docker, const RecreationSite& site, Definitions& definitions)
      : docker_(docker), site_(site), definitions_(definitions) {}

  Result<Troubles> run(const std::set<std::string>* only) {
    match(only);
    if (Status removed = remove_outdated(); !removed) return fail(removed.error());
    create_networks();
    create_volumes();
    if (Status found = find_images(); !found) return fail(found.error());
    while (create_next()) {
    }
    docker_.note({.images = true});
    if (Status read = docker_.refresh(); !read) return fail(read.error());
    return adopt();
  }

 private:
  /// A recorded container that is not this host's yet.
  struct Job {
    std::string project;
    Container* recorded;
    std::string id = {};  ///< here
    std::string image_id = {};
    std::string error = {};

    [[nodiscard]] bool open() const { return id.empty() && error.empty(); }
  };

  [[nodiscard]] bool arrives(const Definition& one) const { return one.author != site_.author; }
  [[nodiscard]] bool concerns(const std::string& project) const {
    return arrives(definitions_.at(project)) ||
           std::ranges::count(jobs_, project, &Job::project) != 0;
  }

  /// One from an earlier turn keeps its ID, its log and its writable layer.
  [[nodiscard]] std::string twin_of(const Container& recorded) const {
    const auto exists = [&](const std::string& id) {
      return std::ranges::any_of(docker_.networks, [&](auto& one) { return one.second.id == id; });
    };
    for (const auto& [id, seen] : docker_.containers)
      if ((id == recorded.id || recorded.twins.contains(id)) && seen.name == recorded.name &&
          !seen.active() && seen.restarts == recorded.restarts &&
          std::ranges::all_of(seen.network_ids, exists))
        return id;
    return {};
  }

  void match(const std::set<std::string>* only) {
    auto present = docker_.projects();
    for (auto& [project, definition] : definitions_)
      for (Container& one : definition.containers) {
        if (!arrives(definition) &&
            (!(only == nullptr ? one.wanted : only->contains(one.id)) ||
             std::ranges::count(present[project], one.replica, &Observed::replica) != 0))
          continue;
        Job& job = jobs_.emplace_back(Job{project, &one});
        for (const StorageItem& item : one.copied)
          if (!covers(site_.placed, item) && !is_left_out(site_.unit, item))
            job.error = "this host has no copy of " + item.text();
        if (job.open() && arrives(definition)) job.id = twin_of(one);
      }
    // A twin names its partners by their IDs.
    for (size_t depth = 0; depth < jobs_.size(); ++depth)
      for (Job& job : jobs_)
        if (!job.recorded->partners.empty() && lacks_partner(job)) job.id.clear();
  }

  [[nodiscard]] bool lacks_partner(const Job& job) const {
    return std::ranges::any_of(jobs_, [&](const Job& other) {
      return other.id.empty() && job.recorded->partners.contains(other.recorded->name);
    });
  }

  /// None of them may be left when the gate opens: it could be an old image.
  Status remove_outdated() {
    std::vector<std::string> ids;
    for (const auto& [id, seen] : docker_.containers) {
      const auto definition = definitions_.find(seen.project);
      if (!seen.recordable() || definition == definitions_.end() || !arrives(definition->second) ||
          std::ranges::count(jobs_, id, &Job::id) != 0)
        continue;
      if (site_.served.projects.contains(seen.project) || seen.state == Observed::State::kCreated)
        ids.push_back(id);
      else
        occupied_.insert(seen.project);
    }
    for (Job& job : jobs_)
      if (occupied_.contains(job.project))
        job = {job.project, job.recorded, {}, {}, "this host has its own project of that name"};
    std::vector<Status> ends(ids.size());
    in_parallel(ids.size(), [&](size_t i) { ends[i] = docker_.remove(ids[i]); });
    const auto failed = std::ranges::find(ends, false, &Status::has_value);
    return failed == ends.end() ? Status{} : *failed;
  }

  /// With their subnets where those are free. The others come last, so that they take none of them.
  void create_networks() {
    std::map<std::string, std::string> missing;
    for (const auto& [project, definition] : definitions_)
      for (const auto& network : definition.networks)
        if (concerns(project) && !docker_.networks.contains(network.first)) missing.insert(network);
    std::erase_if(missing, [&](const auto& one) {
      return docker_.engine.ask("POST", "/networks/create", one.second).has_value();
    });
    for (const auto& [name, request] : missing) {
      Json any_subnet = Json::parse(request, nullptr, false);
      if (text_at(any_subnet, "Driver") == "bridge") any_subnet.erase("IPAM");
      const auto made = docker_.engine.ask("POST", "/networks/create", dump(any_subnet));
      for (Job& job : jobs_)
        if (!made && job.open() && job.recorded->networks.contains(name))
          job.error = "network " + name + ": " + made.error().message;
    }
  }

  /// The copier has made those with copies.
  void create_volumes() {
    for (const auto& [project, definition] : definitions_)
      for (const auto& [name, request] : definition.volumes) {
        const StorageItem item{StorageItem::Kind::kVolume, name};
        const auto copies_it = [&](const Job& job) { return job.recorded->copied.contains(item); };
        if (!concerns(project) || docker_.volumes.contains(name) ||
            definition.items.contains(item) || std::ranges::any_of(jobs_, copies_it))
          continue;
        const auto made = docker_.engine.ask("POST", "/volumes/create", request);
        for (Job& job : jobs_)
          if (!made && job.open() && job.recorded->mounts.contains(item))
            job.error = item.text() + ": " + made.error().message;
      }
  }

  /// An image is fetched once, under whichever of its names was needed first.
  Status list_fetched() {
    const auto list = docker_.engine.ask("GET", "/images/json");
    if (!list) return fail(list.error());
    for (const Json& one : Json::parse(*list, nullptr, false))
      for (const Json& tag : field(one, {"RepoTags"}))
        if (const std::string key = key_of_fetched_tag(text_of(&tag)); !key.empty())
          fetched_[key] = text_at(one, "Id");
    return {};
  }

  /// Empty if this host lacks it.
  Result<std::string> local_id(const UnitImage& image) {
    std::vector<std::string> references = {image.id, image.name};
    if (fetched_.contains(image.key))
      references.insert(references.begin() + 1, fetched_.at(image.key));
    for (const std::string& reference : references) {
      const auto found = docker_.image(reference, image.name);
      if (!found) return fail(found.error());
      if (!found->key.empty() && (found->key == image.key || reference != image.name))
        return found->id;
    }
    return std::string();
  }

  [[nodiscard]] Result<std::string> set_tag(const std::string& tag, const std::string& id) const {
    const ImageName name = ImageName::parse(tag);
    return docker_.engine.ask("POST", "/images/" + id +
                                          "/tag?repo=" + percent_encode(name.repository) +
                                          "&tag=" + percent_encode(name.tag));
  }

  /// The owner's next `compose up` must not go back to an older image that a tag means here.
  Status find_images() {
    if (Status listed = list_fetched(); !listed) return listed;
    for (Job& job : jobs_) {
      const auto id = local_id(job.recorded->image);
      if (!id) return fail(id.error());
      job.image_id = *id;
      if (job.open() && id->empty())
        job.error = "this host lacks the image that it ran, " + job.recorded->image.name;
      if (!job.recorded->tag.empty() && !id->empty()) tags_[job.recorded->tag] = *id;
    }
    for (const auto& [project, definition] : definitions_)
      for (const auto& [tag, image] : definition.tags) {
        if (!concerns(project)) continue;
        const auto id = local_id(image);
        if (!id) return fail(id.error());
        if (!id->empty() || !tags_.contains(tag)) tags_[tag] = *id;
      }
    for (const auto& [tag, id] : tags_) {
      const auto now = docker_.image(tag, tag);
      if (now && now->id == id) continue;
      const auto set =
          id.empty() ? docker_.engine.ask("DELETE", "/images/" + percent_encode(tag) + "?force=1")
                     : set_tag(tag, id);
      if (!set && !id.empty()) return fail(set.error());
    }
    return {};
  }

  /// Under its tag, which Compose and updaters expect, and from the very image that it ran.
  Result<std::string> create_from_tag(const Job& job, const std::string& body) {
    const auto ask = [&] {
      return docker_.engine.ask("POST", "/containers/create?name=" + job.recorded->name, body);
    };
    const std::string& tag = job.recorded->tag;
    if (tag.empty() || tags_.at(tag) == job.image_id) {
      const std::shared_lock beside_others(tagging_);
      return ask();
    }
    const std::unique_lock alone(tagging_);
    auto made = set_tag(tag, job.image_id);
    if (made) made = ask();
    (void)set_tag(tag, tags_.at(tag));
    return made;
  }

  void create(Job& job, const std::map<std::string, std::string>& ids) {
    const CreateRequest request = create_request(
        *job.recorded, {ids, job.image_id, definitions_.at(job.project).address, site_.address});
    auto step = create_from_tag(job, request.body);
    const std::string id = text_at(Json::parse(step.value_or(""), nullptr, false), "Id");
    for (const auto& [network, body] : request.connects)
      if (step)
        step =
            docker_.engine.ask("POST", "/networks/" + percent_encode(network) + "/connect", body);
    for (const std::string& archive : job.recorded->injected)
      if (step)
        step = docker_.engine.ask("PUT", "/containers/" + id + "/archive?path=/",
                                  std::string(as_text(from_base64(archive).value_or(Bytes{}))));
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

  Troubles adopt() {
    Troubles out;
    for (Job& job : jobs_) {
      Container& recorded = *job.recorded;
      const Observed* seen = docker_.find(job.id);
      if (seen != nullptr && seen->image.id != job.image_id &&
          seen->image.key != recorded.image.key && !seen->image.key.empty()) {
        (void)docker_.remove(job.id);
        docker_.containers.erase(job.id);
        job.error = "its tag was moved meanwhile";
      }
      if (seen == nullptr || !job.error.empty()) {
        if (recorded.wanted)
          out.emplace(job.project, "container " + recorded.name + " cannot be created: " +
                                       (job.error.empty() ? "it needs another one" : job.error));
        continue;
      }
      recorded.twins.insert(std::exchange(recorded.id, job.id));
      recorded.twins.erase(job.id);
      recorded.body = seen->body;
      if (!seen->image.key.empty()) recorded.image = seen->image;
    }
    for (auto& [project, definition] : definitions_)
      if (!occupied_.contains(project)) {
        definition.author = site_.author;
        definition.address = site_.address;
      }
    return out;
  }

  DockerState& docker_;
  const RecreationSite& site_;
  Definitions& definitions_;
  std::vector<Job> jobs_;
  std::set<std::string> occupied_;  ///< projects of which this host has containers of its own
  std::map<std::string, std::string> tags_;     ///< the ID that each is to mean
  std::map<std::string, std::string> fetched_;  ///< IDs, by key
  std::shared_mutex tagging_;
};

}  // namespace

Result<Troubles> recreate(DockerState& docker, const RecreationSite& site, Definitions& definitions,
                          const std::set<std::string>* only) {
  return Recreation(docker, site, definitions).run(only);
}

}  // namespace kith::inplace
