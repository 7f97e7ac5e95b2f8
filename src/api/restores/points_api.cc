#include "api/restores/points_api.h"

#include <algorithm>

#include "api/error.h"
#include "api/exchange.h"
#include "base/time_text.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/restic/snapshot_state.h"
#include "state/in_place.h"
#include "state/points_json.h"

namespace kith {
namespace {

constexpr Duration kToListPoints = std::chrono::seconds(5);
constexpr size_t kMaxPointOrder = 1 << 20;

std::string host_named(const std::vector<NodeEntry>& nodes, const NodeId& id) {
  const auto node = std::ranges::find(nodes, id, [](const NodeEntry& one) { return one.view.id; });
  return node == nodes.end() ? id.docker_id() : node->view.name;
}

/// With the keys of a snapshot.
Json choice_json(const PointSubject& subject, const PointChoice& choice,
                 const std::vector<NodeEntry>& nodes) {
  if (choice.parts.empty()) return nullptr;
  Json parts = Json::array();
  for (const auto& [primary, points] : choice.parts)
    parts.push_back(
        {{"restic_id", "00"}, {"node", host_named(nodes, primary)}, {"points", points}});
  return {{"id", std::string(kPointIdPrefix) + std::to_string(choice.at)},
          {"project", subject.project},
          {"time", rfc3339({choice.at})},
          {"has", projects_defined_in(choice.items)},
          {"parts", parts}};
}

}  // namespace

struct PointsApi::Listing {
  ExchangePtr exchange;
  std::vector<PointSubject> subjects;
  size_t open = 1;
  std::string former = {};  ///< the name that was asked for, if no subject has it
  std::vector<PointSeries> series = {};
  Json silent = Json::object();
  std::list<HttpCall> calls = {};
};

PointsApi::PointsApi(Loop& loop, Cluster& cluster)
    : loop_(loop), cluster_(cluster), notes_(loop, cluster) {}

PointsApi::~PointsApi() = default;

void PointsApi::list(const ExchangePtr& exchange) {
  if (cluster_.storage() == nullptr) return exchange->send_error(409, "this host has no storage");
  ClusterCopies& copies = cluster_.storage()->copies();
  if (query_of(exchange, "local") == "1")
    return copies.points("list", {}, [exchange](const Result<PointAnswer>& answer) {
      answer ? exchange->send_json(200, json_text(*answer)) : refuse_with(exchange, answer.error());
    });
  if (listings_.size() >= kMaxListings)
    return exchange->send_error(503, "too many listings are under way. Try again later");
  Listing& listing = listings_.emplace_back(Listing{exchange, point_subjects(cluster_)});
  const std::string project = query_of(exchange, "project");
  std::erase_if(listing.subjects, [&](const PointSubject& one) {
    return !project.empty() && one.project != project;
  });
  if (listing.subjects.empty()) listing.former = project;
  std::set<NodeId> holders;
  for (const PointSubject& subject : listing.subjects)
    for (const PointSubject::Data& data : subject.data)
      holders.insert(data.holders.begin(), data.holders.end());
  for (const NodeEntry& node : cluster_.nodes()) {
    const bool may_have_former =
        !listing.former.empty() && node.view.runs_tasks && is_reachable(node.view);
    if (!holders.contains(node.view.id) && !may_have_former) continue;
    ++listing.open;
    const auto take = [this, &listing, node](const Result<PointAnswer>& answer) {
      add(listing, node, answer);
    };
    if (node.view.liveness == Liveness::kDead)
      take(fail("it is down"));
    else if (node.self && !copies.copier().up)
      take(fail("its copier does not answer"));
    else if (node.self)
      copies.points("list", {}, guard_(take));
    else
      listing.calls.push_back(
          client_of_host(loop_, cluster_, node.view.id)
              .request(json_request("GET", "/kith/v1/points?local=1"), {.timeout = kToListPoints},
                       [take](const Result<HttpResponse>& response) {
                         const auto body = body_or_error(response);
                         if (body) return take(from_json_text<PointAnswer>(*body, "its answer"));
                         take(body.error().code == ErrorCode::kNotFound
                                  ? fail("its kith is older than 0.7.0")
                                  : fail(body.error()));
                       }));
  }
  if (--listing.open == 0) finish(listing);
}

void PointsApi::add(Listing& listing, const NodeEntry& host, const Result<PointAnswer>& answer) {
  if (!answer) listing.silent[host.view.name] = answer.error().message;
  for (PointSeries series : answer ? answer->series : std::vector<PointSeries>{}) {
    series.host = host.view.id;
    listing.series.push_back(std::move(series));
  }
  if (--listing.open == 0) finish(listing);
}

void PointsApi::finish(Listing& listing) {
  const ExchangePtr& exchange = listing.exchange;
  const std::vector<NodeEntry> nodes = cluster_.nodes();
  const std::string at = query_of(exchange, "at");
  std::string member = query_of(exchange, "member");
  if (!listing.former.empty()) {
    listing.silent = Json::object();
    if (auto found = former_subject(listing.former, point_subjects(cluster_), listing.series))
      member = listing.subjects.emplace_back(std::move(*found)).member;
  }
  Json out = {{"projects", Json::array()}, {"silent", listing.silent}};
  for (const PointSubject& subject : listing.subjects) {
    const std::vector<PointSeries> series = series_of(subject, listing.series);
    const PointRange range = range_of(subject, series);
    std::set<std::string> hosts;
    for (const PointSeries& one : series) hosts.insert(host_named(nodes, one.host));
    Json one = {{"project", subject.project},
                {"member", subject.member},
                {"of_host", subject.of_host},
                {"points", range.count},
                {"oldest_ms", range.oldest},
                {"newest_ms", range.newest},
                {"hosts", hosts}};
    if (!at.empty() && subject.member == member) {
      out["chosen"] =
          choice_json(subject,
                      choose_points(subject, series, std::strtoll(at.c_str(), nullptr, 10),
                                    query_of(exchange, "path") == "1"),
                      nodes);
      out["last_snapshot_ms"] =
          snapshot_status(cluster_, read_now().wall).projects[subject.project].last_at.ms;
    }
    out["projects"].push_back(std::move(one));
  }
  exchange->send_json(200, dump(out));
  loop_.post(guard_([this, done = &listing] {
    listings_.remove_if([&](const Listing& one) { return &one == done; });
  }));
}

void PointsApi::ask_copier(const ExchangePtr& exchange, PointOrder::Step step) {
  if (cluster_.storage() == nullptr || !cluster_.storage()->copies().copier().up)
    return exchange->send_error(503, "its copier does not answer");
  exchange->collect(kMaxPointOrder, [&cluster = cluster_, exchange, step](const Bytes& body) {
    const auto order = from_json_text<PointOrder>(as_text(body), "the request");
    if (!order) return refuse_with(exchange, order.error());
    cluster.storage()->copies().points(step == PointOrder::Step::kTake ? "take" : "describe",
                                       {step, order->points, order->trees, {}, order->items},
                                       [exchange](const Result<PointAnswer>& answer) {
                                         answer ? exchange->send_json(200, json_text(*answer))
                                                : refuse_with(exchange, answer.error());
                                       });
  });
}

}  // namespace kith
