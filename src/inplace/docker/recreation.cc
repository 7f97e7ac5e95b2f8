#include "inplace/docker/recreation.h"

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <shared_mutex>

#include "base/json_path.h"
#include "io/http.h"
#include "io/in_parallel.h"
#include "io/standby_marker.h"

namespace kith::inplace {
namespace {

class Recreation {
 public:
  Recreation(DockerState& docker, const Create& order, const std::string& address)
      : docker_(docker), order_(order), definitions_(order.definitions), address_(address) {
    for (const Creation& one : order.jobs)
      jobs_.push_back({one.project, &one.recorded, one.id, {}, one.error});
  }

  Result<std::vector<Creation>> run() {
    make_links();
    create_networks();
    create_volumes();
    if (Status found = find_images(); !found) return fail(found.error());
    remove_replaced();
    while (create_next()) {
    }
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

    [[nodiscard]] bool open() const { return id.empty() && error.empty(); }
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
      if (!ends[i]) fail_project(all[i].first, ends[i].error().message);
  }

  /// With their subnets where those are free. The others come last, so that they take none of them.
  void create_networks() {
    std::map<std::string, std::string> missing;
    for (const auto& [project, definition] : definitions_)
      for (const auto& network : definition.networks)
        if (!docker_.view.networks.contains(network.first)) missing.insert(network);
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
        if (docker_.view.volumes.contains(name) || definition.items.contains(item) ||
            std::ranges::any_of(jobs_, copies_it))
          continue;
        const auto made = docker_.engine.ask("POST", "/volumes/create", request);
        for (Job& job : jobs_)
          if (!made && job.open() && job.recorded->mounts.contains(item))
            job.error = item.text() + ": " + made.error().message;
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
      if (job.open() && id->empty())
        job.error = "this host lacks the image that it ran, " + job.recorded->image.name;
      if (!job.recorded->tag.empty() && !id->empty()) tags_[job.recorded->tag] = *id;
    }
    for (const auto& [project, definition] : definitions_)
      for (const auto& [tag, image] : definition.tags) {
        const auto id = docker_.local_id(image);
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
        *job.recorded, {ids, job.image_id, definitions_.at(job.project).address, address_});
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

  void check_image(Job& job) {
    const Observed* seen = docker_.view.find(job.id);
    if (seen == nullptr || seen->image.id == job.image_id ||
        seen->image.key == job.recorded->image.key || seen->image.key.empty())
      return;
    (void)docker_.remove(job.id);
    job.error = "its tag was moved meanwhile";
  }

  DockerState& docker_;
  const Create& order_;
  const std::map<std::string, Definition>& definitions_;
  const std::string& address_;
  std::vector<Job> jobs_;
  std::map<std::string, std::string> tags_;  ///< the ID that each is to mean
  std::shared_mutex tagging_;
};

}  // namespace

Result<std::vector<Creation>> recreate(DockerState& docker, const Create& order,
                                       const std::string& address) {
  return Recreation(docker, order, address).run();
}

}  // namespace kith::inplace
