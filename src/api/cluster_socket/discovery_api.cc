#include "api/cluster_socket/discovery_api.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <utility>

#include "api/cluster_socket/container_json.h"
#include "api/docker/docker_json.h"
#include "api/lookup.h"
#include "api/network_json.h"
#include "base/json.h"
#include "base/time_text.h"
#include "engine/api_version.h"

namespace kith {
namespace {

// Proxies list first and follow events afterwards, and would miss a change in between. So a stream
// that opens within kReplayWindow of a list begins kReplayMargin before it. The margin covers two
// clients that start together.
constexpr Duration kReplayWindow = std::chrono::seconds(10);
constexpr int64_t kReplayMarginMs = 1'000;

HttpHeaders engine_headers(const char* content_type = "application/json") {
  return {{"Api-Version", kNewestApi.text()},
          {"Docker-Experimental", "false"},
          {"Ostype", "linux"},
          {"Server", "kith/" KITH_VERSION " (linux)"},
          {"Content-Type", content_type}};
}

void reply(const ExchangePtr& exchange, std::string json) {
  exchange->send(200, engine_headers(), std::move(json) + '\n');
}

void reply(const ExchangePtr& exchange, const ApiError& error) {
  exchange->send(error.status, engine_headers(), message_json(error.message) + '\n');
}

NodeEntry own_entry(const Cluster& cluster) {
  for (NodeEntry& node : cluster.nodes())
    if (node.self) return std::move(node);
  return {};
}

/// Nothing if `text` is empty.
Answer<std::optional<WallTime>> time_parameter(const char* key, const std::string& text,
                                               WallTime now) {
  const std::optional<WallTime> time = parse_time(text, now);
  if (!time && !text.empty())
    return refuse(400, "invalid " + std::string(key) + " '" + text +
                           "': use a Unix time, an RFC 3339 time in UTC, or a duration");
  return time;
}

/// Whether `text` can be put into a path of the engine's API without leading to another route.
bool is_network_name(const std::string& text) {
  const auto plain = [](unsigned char c) { return std::isalnum(c) != 0; };
  return !text.empty() && plain(text.front()) && std::ranges::all_of(text, [&](char c) {
    return plain(c) || c == '-' || c == '_' || c == '.';
  });
}

}  // namespace

struct DiscoveryApi::Row {
  Route route;
  Handler handler;
};

std::span<const DiscoveryApi::Row> DiscoveryApi::table() {
  using enum Access;
  using Api = DiscoveryApi;
  static constexpr Row kRows[] = {
      {{"GET", "/_ping", kDiscovery}, &Api::ping},
      {{"GET", "/version", kDiscovery}, &Api::version},
      {{"GET", "/info", kDiscovery}, &Api::with_index<&Api::info>},
      {{"GET", "/events", kDiscovery}, &Api::events},
      {{"GET", "/containers/json", kDiscovery}, &Api::with_index<&Api::list_containers>},
      {{"GET", "/containers/{id}/json", kDiscovery}, &Api::with_index<&Api::inspect_container>},
      {{"GET", "/networks", kDiscovery}, &Api::list_networks},
      {{"GET", "/networks/{id}", kDiscovery}, &Api::with_index<&Api::inspect_network>},
  };
  return kRows;
}

std::vector<Route> DiscoveryApi::routes() {
  std::vector<Route> out;
  for (const Row& row : table()) out.push_back(row.route);
  return out;
}

std::string DiscoveryApi::Call::query(std::string_view key) const {
  const std::string* value = exchange->request().query_value(key);
  return value == nullptr ? std::string() : *value;
}

DiscoveryApi::DiscoveryApi(Loop& loop, Cluster& cluster, DiscoveryFeed feed,
                           const DiscoveryTimes& times)
    : loop_(loop),
      cluster_(cluster),
      feed_(std::move(feed)),
      times_(times),
      load_limit_(loop, [this] { answer_waiting(); }),
      linger_(loop, [this] { index_.reset(); }),
      engine_(loop, cluster),
      events_(loop, cluster),
      server_(loop, [this](const ExchangePtr& exchange) { handle(exchange); },
              {.max_connections = kMaxConnections}) {}

void DiscoveryApi::changed() {
  if (const auto index = shared_.lock()) index->changed();
}

std::vector<std::string> DiscoveryApi::omissions() const {
  const auto index = shared_.lock();
  return index ? index->omissions() : std::vector<std::string>();
}

void DiscoveryApi::handle(const ExchangePtr& exchange) {
  const HttpRequestHead& request = exchange->request();
  auto path = docker_path_segments(request.path);
  if (!path) return reply(exchange, path.error());
  for (const Row& row : table())
    if (row.route.access <= Access::kDiscovery && row.route.matches_method(request.method) &&
        row.route.matches_path(*path))
      return (this->*row.handler)({exchange, std::move(*path)});
  reply(exchange,
        {403, request.method + " " + request.path +
                  " is refused: this is kith's read-only cluster socket, which lists and inspects "
                  "containers and networks and streams events. For the full API of one host, "
                  "remove the label io.kith.docker-socket and mount /var/run/docker.sock"});
}

void DiscoveryApi::use_index() {
  index_ = shared_.lock();
  if (!index_)
    shared_ = index_ =
        std::make_shared<ContainerIndex>(loop_, cluster_, feed_, [this] { answer_waiting(); });
  linger_.start(times_.linger);
}

template <DiscoveryApi::Handler Then>
void DiscoveryApi::with_index(const Call& call) {
  use_index();
  if (index_->loaded()) return (this->*Then)(call);
  std::erase_if(waiting_, [](const auto& one) { return !one.first.exchange->open(); });
  waiting_.emplace_back(call, Then);
  if (!load_limit_.active()) load_limit_.start(times_.load);
}

void DiscoveryApi::answer_waiting() {
  load_limit_.stop();
  for (const auto& [call, handler] : std::exchange(waiting_, {})) {
    if (index_ && index_->loaded())
      (this->*handler)(call);
    else
      reply(call.exchange, {503,
                            "kith does not know the cluster's containers yet; try again, and see "
                            "`kith status` on this host"});
  }
}

void DiscoveryApi::ping(const Call& call) {
  HttpHeaders headers = engine_headers("text/plain; charset=utf-8");
  headers.set("Swarm", "inactive");
  call.exchange->send(200, std::move(headers), "OK");
}

void DiscoveryApi::version(const Call& call) {
  reply(call.exchange, version_json({}, own_entry(cluster_), kNewestApi.text()));
}

// Not the engine's own answer, which has its proxy settings with their credentials.
void DiscoveryApi::info(const Call& call) {
  const NodeView self = own_entry(cluster_).view;
  const size_t count = index_->containers().size();
  reply(call.exchange, dump({{"ID", self.id.docker_id()},
                             {"Name", self.name},
                             {"ServerVersion", self.engine.version},
                             {"OSType", "linux"},
                             {"Architecture", self.engine.architecture},
                             {"Containers", count},
                             {"ContainersRunning", count},
                             {"ContainersPaused", 0},
                             {"ContainersStopped", 0},
                             {"Swarm", {{"LocalNodeState", "inactive"}}},
                             {"Warnings", index_->omissions()}}));
}

void DiscoveryApi::list_containers(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  if (const auto ok = check_container_filters(*filters); !ok)
    return reply(call.exchange, ok.error());
  const std::string limit_text = call.query("limit");
  int64_t limit = 0;
  const char* const last = limit_text.data() + limit_text.size();
  if (const auto [end, error] = std::from_chars(limit_text.data(), last, limit);
      !limit_text.empty() && (error != std::errc() || end != last))
    return reply(call.exchange, {400, "invalid limit '" + limit_text + "': use a whole number"});

  std::vector<const ClusterContainer*> chosen;
  for (const auto& [id, container] : index_->containers())
    if (matches(container, *filters)) chosen.push_back(&container);
  std::ranges::sort(chosen, [](auto* a, auto* b) {
    return std::tie(b->created.ms, a->id) < std::tie(a->created.ms, b->id);
  });
  if (limit > 0) chosen.resize(std::min(chosen.size(), static_cast<size_t>(limit)));
  last_list_ = read_now();
  JsonList list;
  for (const ClusterContainer* container : chosen)
    list.add(container_summary(*container, last_list_->wall));
  reply(call.exchange, list.finish());
}

void DiscoveryApi::inspect_container(const Call& call) {
  const auto container = index_->find(call.path.at(1));
  if (!container) return reply(call.exchange, container.error());
  reply(call.exchange, dump(container_details(**container)));
}

void DiscoveryApi::events(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  const Now now = read_now();
  const auto since = time_parameter("since", call.query("since"), now.wall);
  if (!since) return reply(call.exchange, since.error());
  const auto until = time_parameter("until", call.query("until"), now.wall);
  if (!until) return reply(call.exchange, until.error());
  use_index();
  EventOptions options;
  options.headers = engine_headers();
  options.format = [wanted = *filters](const ClusterEvent& event) {
    return container_event_json(event, wanted);
  };
  options.since = *since;
  if (!options.since && last_list_ && now.mono - last_list_->mono < kReplayWindow)
    options.since = WallTime{last_list_->wall.ms - kReplayMarginMs};
  options.until = *until;
  options.source = index_;
  events_.open(call.exchange, std::move(options));
}

void DiscoveryApi::list_networks(const Call& call) {
  const std::string asked = call.query("filters");
  const auto filters = Filters::parse(asked);
  if (!filters) return reply(call.exchange, filters.error());
  auto done = [exchange = call.exchange, overlays = filter_networks(cluster_.networks(), *filters)](
                  const Result<HttpResponse>& local) {
    if (!local) return reply(exchange, to_api_error(local.error()));
    if (local->status != 200) return reply(exchange, {local->status, message_in(local->body)});
    const auto merged = merged_networks(local->body, overlays);
    if (!merged) return reply(exchange, {502, "Docker's list of networks is not a JSON array"});
    reply(exchange, *merged);
  };
  engine_.ask("/networks?filters=" + percent_encode(asked), std::move(done));
}

void DiscoveryApi::inspect_network(const Call& call) {
  const std::string& key = call.path.at(1);
  const std::vector<NetworkEntry> overlays = cluster_.networks();
  const auto overlay = find_network(overlays, key);
  Answer<std::string> shown;
  if (overlay) {
    NetworkEntry network = **overlay;
    network.containers.clear();
    for (const auto& [id, container] : index_->containers())
      if (const auto on = container.networks.find(network.doc.name); on != container.networks.end())
        network.containers.push_back({id, container.name,
                                      Ipv4::parse(on->second.address).value_or(Ipv4{}),
                                      Mac::parse(on->second.mac).value_or(Mac{})});
    shown = network_json(network, true);
  } else {
    shown = tl::unexpected(overlay.error());
  }
  const auto show = [exchange = call.exchange, shown] {
    return shown ? reply(exchange, *shown) : reply(exchange, shown.error());
  };
  const bool abbreviates = abbreviates_network(overlays, key);
  if ((overlay && !abbreviates) || !is_network_name(key)) return show();
  engine_.ask("/networks/" + key, [exchange = call.exchange, key, abbreviates,
                                   show](const Result<HttpResponse>& local) {
    if (!local) return reply(exchange, to_api_error(local.error()));
    if (abbreviates && local->status < 500 &&
        text_of(member(parse_json(local->body).value_or(Json()), "Name")) != key)
      return show();
    exchange->send(local->status, engine_headers(), local->body);
  });
}

}  // namespace kith
