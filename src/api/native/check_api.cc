#include "api/native/check_api.h"

#include "api/docker/spec_defaults.h"
#include "api/health/manager_socket.h"
#include "api/lookup.h"
#include "api/network_json.h"
#include "api/projects/stack_settings.h"
#include "api/validate/home_check.h"
#include "api/validate/posted_data.h"
#include "api/validate/service_validate.h"
#include "base/json.h"

namespace kith {
namespace {

Answer<std::string> check_datum(DataKind kind, const std::string& body, const Cluster& cluster) {
  const auto posted = parse_posted_data(body, kind);
  if (!posted) return tl::unexpected(posted.error());
  for (const DataEntry& one : cluster.data(kind))
    if (one.doc->name == posted->name)
      return dump(
          {{"id", one.doc->id},
           {"same", one.doc->data == posted->data && one.doc->templating == posted->templating}});
  if (member(*parse_json(body), "Data") != nullptr)
    if (auto good = check_new_data(*posted, kind); !good) return tl::unexpected(good.error());
  return dump({{"id", ""}, {"same", false}});
}

class StackCheck {
 public:
  explicit StackCheck(Cluster& cluster)
      : cluster_(cluster),
        known_(cluster),
        settings_(cluster),
        services_(cluster.services()),
        nodes_(cluster.nodes()) {}

  Answer<std::string> answer(const std::string& body) {
    const auto posted = parse_json(body);
    if (!posted) return refuse(400, posted.error().message);
    Json out = Json::array();
    std::vector<size_t> places;
    for (const Json& one : *posted) {
      const size_t edits = edits_.size();
      auto said = look_at(text_of(member(one, "what")), text_of(member(one, "id")),
                          text_of(member(one, "body")));
      if (edits_.size() != edits) places.push_back(out.size());
      out.push_back(said ? std::move(*said) : Json{{"error", said.error().message}});
    }
    const auto outcomes = cluster_.rehearse(std::move(edits_));
    for (size_t i = 0; i < outcomes.size(); ++i)
      if (!outcomes[i]) out[places[i]] = {{"error", outcomes[i].error().message}};
    return dump(out);
  }

 private:
  Answer<Json> look_at(const std::string& what, const std::string& id, const std::string& body) {
    if (what == "service") return service(id, body);
    if (what == "protection") {
      auto protection = protection_from_json(body);
      if (!protection) return refuse(400, protection.error().message);
      settings_.assume(id, std::move(*protection));
      return Json::object();
    }
    if (what == "removal") {
      edits_.push_back({.service = id});
      return Json::object();
    }
    if (what == "network") {
      auto network = parse_new_network(body);
      if (!network) return tl::unexpected(network.error());
      edits_.push_back({.network = std::move(*network)});
      return Json::object();
    }
    const DataKind kind = what == "secret" ? DataKind::kSecret : DataKind::kConfig;
    auto data = parse_posted_data(body, kind);
    if (!data) return tl::unexpected(data.error());
    DataDoc coming;
    coming.kind = kind;
    coming.id = kToBeMade;
    coming.name = std::move(data->name);
    coming.data = std::move(data->data);
    coming.templating = std::move(data->templating);
    coming_.push_back(std::move(coming));
    return Json::object();
  }

  Answer<Json> service(const std::string& id, const std::string& body) {
    const ServiceEntry* before = nullptr;
    if (!id.empty()) {
      const auto found = find_service(services_, id);
      if (!found) return tl::unexpected(found.error());
      before = *found;
    }
    auto checked = settings_.apply(before == nullptr ? check_new_service(body, {})
                                                     : check_service_update(body, before->doc));
    if (!checked) return tl::unexpected(checked.error());
    if (before == nullptr) checked->json = with_manager_socket(checked->json, cluster_);
    if (before != nullptr)
      if (auto kept = check_homes(checked->json, before->doc, nodes_); !kept)
        return tl::unexpected(kept.error());
    if (auto there = check_data_of(checked->json, known_, coming_); !there)
      return tl::unexpected(there.error());
    Json out = {{"spec", *parse_json(checked->json)}};
    add_implied_values(out["spec"]);  // it is compared with an inspected one
    out["warnings"] = spec_warnings(checked->json, cluster_);
    edits_.push_back({.service = id,
                      .expected_index = before == nullptr ? 0 : before->version_index,
                      .spec_json = std::move(checked->json)});
    return out;
  }

  Cluster& cluster_;
  KnownData known_;
  StackSettings settings_;
  std::vector<ServiceEntry> services_;
  std::vector<NodeEntry> nodes_;
  std::vector<DataDoc> coming_;
  std::vector<StackEdit> edits_;
};

}  // namespace

Answer<std::string> check_only(std::string_view what, const std::string& body, Cluster& cluster) {
  if (what == "stack") return StackCheck(cluster).answer(body);
  if (what == "secrets") return check_datum(DataKind::kSecret, body, cluster);
  if (what == "configs") return check_datum(DataKind::kConfig, body, cluster);
  return refuse(404, "page not found");
}

}  // namespace kith
