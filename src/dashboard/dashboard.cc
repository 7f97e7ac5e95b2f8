#include "dashboard/dashboard.h"

#include <algorithm>
#include <utility>

#include "api/network_request.h"
#include "base/json.h"
#include "dashboard/actions.h"
#include "dashboard/assets.h"
#include "dashboard/host_move.h"
#include "dashboard/host_survey.h"
#include "dashboard/http_reply.h"
#include "dashboard/kept_list.h"
#include "dashboard/log_relay.h"
#include "dashboard/login_api.h"
#include "dashboard/page_json.h"
#include "dashboard/shared_answers.h"
#include "state/in_place.h"
#include "state/unit_service.h"

namespace kith {
namespace {

// How old an answer may be. The web client polls at least as rarely.
constexpr Duration kStateAge = std::chrono::milliseconds(500);
constexpr Duration kProjectsAge = std::chrono::milliseconds(1500);
constexpr Duration kSurveyAge = std::chrono::milliseconds(2500);
constexpr Duration kSurvivalAge = std::chrono::seconds(4);  ///< runs placement for every host
constexpr Duration kWritersAge = std::chrono::seconds(10);
constexpr Duration kSizesAge = std::chrono::seconds(60);  ///< measuring reads every volume's files
constexpr Duration kPointsAge = std::chrono::seconds(5);

// A listing runs restic, and some storage charges for its requests.
constexpr Duration kSnapshotsAge = std::chrono::minutes(10);
constexpr Duration kOpenedSnapshotsAge = std::chrono::seconds(60);
constexpr Duration kSnapshotsRetry = std::chrono::seconds(30);
constexpr Duration kUpdatesTimeout = std::chrono::minutes(3);

constexpr Duration kRelayTimeout = std::chrono::seconds(45);
constexpr const char* kProjectsRoute = "/kith/v1/projects?hosts=1";
constexpr const char* kProtectedRoute = "/kith/v1/hosts/projects?containers=1&utc=1";

/// The page may load its own script and style and call its own agent, and no other page may frame
/// it. Trusted Types makes a browser refuse any string as HTML.
constexpr const char* kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

void send_asset(const ExchangePtr& exchange, std::string_view name) {
  const auto assets = dashboard_assets();
  const auto asset = std::ranges::find(assets, name, &Asset::name);
  if (asset == assets.end()) return send_refusal(exchange, {404, "page not found"});
  const bool gzip = exchange->request().headers.has_token("Accept-Encoding", "gzip");
  const std::string etag = '"' + std::string(dashboard_build()) + (gzip ? "-gzip\"" : "\"");
  HttpHeaders headers{{"Content-Type", std::string(asset->content_type)},
                      {"Content-Security-Policy", kPagePolicy},
                      {"X-Content-Type-Options", "nosniff"},
                      {"Referrer-Policy", "same-origin"},
                      {"Cache-Control", "no-cache"},
                      {"Vary", "Accept-Encoding"},
                      {"ETag", etag}};
  if (client_has(exchange->request(), etag)) return exchange->send(304, headers, {});
  if (gzip) headers.add("Content-Encoding", "gzip");
  exchange->send(200, headers, std::string(as_text(gzip ? asset->gzipped : asset->plain)));
}

bool is_protected_container(const Cluster& cluster, const std::string& name) {
  for (const ServiceEntry& service : cluster.services())
    for (const auto& entry : unit_or_empty(service.doc.spec).projects)
      if (entry.second.containers.contains(name)) return true;
  return false;
}

}  // namespace

class Dashboard::Server {
 public:
  struct Call {
    const ExchangePtr& exchange;
    std::string argument;  ///< the path's `{parameter}`
  };
  struct Row {
    Route route;
    void (*handler)(Server&, const Call&);
  };

  Server(Loop& loop, Cluster& cluster, ApiServer& api, const std::string& logins, SaveLogins save)
      : cluster_(cluster),
        api_(api),
        logins_(loop, logins, std::move(save)),
        answers_(loop),
        calls_(loop, cluster, [&api](ByteStream stream) { api.serve(std::move(stream)); }),
        actions_(cluster, calls_,
                 [this] {
                   answers_.expire("/ui/api/state");
                   answers_.expire(kProjectsRoute);
                   answers_.expire(kProtectedRoute);
                 }),
        snapshots_(calls_, {"GET", "/kith/v1/snapshots?all=1", {}, {}}, kRelayTimeout),
        updates_(calls_, {"POST", "/kith/v1/updates", {}, "{}"}, kUpdatesTimeout),
        logs_(loop, [this](const HttpRequestHead& request) { return logins_.logged_in(request); }) {
    api_.mount([this](const ExchangePtr& exchange, Access access) {
      return access == Access::kAdmin ? from_socket(exchange) : from_browser(exchange);
    });
  }
  ~Server() { api_.mount({}); }

  static std::span<const Row> browser_rows() {
    using enum Access;
    static const Row kRows[] = {
        {{"GET", "/", kPublic},
         [](Server&, const Call& c) { send_asset(c.exchange, "index.html"); }},
        {{"GET", "/ui/assets/{name}", kPublic},
         [](Server&, const Call& c) { send_asset(c.exchange, c.argument); }},
        {{"POST", "/ui/api/login", kPublic},
         [](Server& s, const Call& c) { s.logins_.log_in(c.exchange); }},

        {{"POST", "/ui/api/logout", kAdmin},
         [](Server& s, const Call& c) { s.logins_.log_out(c.exchange); }},
        {{"GET", "/ui/api/state", kAdmin},
         [](Server& s, const Call& c) {
           s.share(c, [&] { return state_json(s.cluster_, read_now().wall); });
         }},
        {{"GET", "/ui/api/survival", kAdmin},
         [](Server& s, const Call& c) {
           s.share(
               c, [&] { return survival_json(s.cluster_, read_now().wall); }, kSurvivalAge);
         }},
        {{"GET", "/ui/api/projects", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, kProjectsRoute, kProjectsAge); }},
        {{"GET", "/ui/api/protected", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, kProtectedRoute, kProjectsAge); }},
        {{"GET", "/ui/api/protected/{name}/move", kAdmin},
         [](Server& s, const Call& c) { s.preview_move(c); }},
        {{"GET", "/ui/api/containers/{name}/logs", kAdmin},
         [](Server& s, const Call& c) { s.container_logs(c); }},
        {{"GET", "/ui/api/primaries", kAdmin}, [](Server& s, const Call& c) { s.primaries(c); }},
        {{"GET", "/ui/api/writers", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/storage/writers", kWritersAge); }},
        {{"GET", "/ui/api/events", kAdmin},
         [](Server& s, const Call& c) { s.share(c, [&] { return events_json(s.cluster_); }); }},
        {{"GET", "/ui/api/history", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/history", kStateAge); }},
        {{"GET", "/ui/api/stats", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/stats?span=15", kSurveyAge); }},
        {{"GET", "/ui/api/volumes", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/volumes?sizes=0", kSurveyAge); }},
        {{"GET", "/ui/api/volume-sizes", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/volumes", kSizesAge); }},
        {{"GET", "/ui/api/snapshots", kAdmin}, [](Server& s, const Call& c) { s.snapshots(c); }},
        {{"GET", "/ui/api/points", kAdmin},
         [](Server& s, const Call& c) { s.relay(c, "/kith/v1/points", kPointsAge); }},
        {{"GET", "/ui/api/updates", kAdmin},
         [](Server& s, const Call& c) { s.share(c, [&] { return s.updates_.json(); }); }},
        {{"GET", "/ui/api/services/{id}", kAdmin},
         [](Server& s, const Call& c) {
           s.share(c, [&] { return service_detail_json(s.cluster_, c.argument); });
         }},
        {{"GET", "/ui/api/services/{id}/logs", kAdmin},
         [](Server& s, const Call& c) {
           s.logs_.open(c.exchange, s.calls_.client_of(s.cluster_.self()),
                        "/services/" + percent_encode(c.argument) + "/logs?details=1");
         }},
        {{"GET", "/ui/api/hosts/{id}/loss", kAdmin},
         [](Server& s, const Call& c) {
           s.share(c, [&] { return host_loss_json(s.cluster_, c.argument); });
         }},
        {{"GET", "/ui/api/moves/{slot}", kAdmin},
         [](Server& s, const Call& c) {
           s.relay(c, "/kith/v1/move/progress?slot=" + percent_encode(c.argument), kStateAge);
         }},

        {{"POST", "/ui/api/services/{id}/scale", kAdmin},
         [](Server& s, const Call& c) { s.actions_.scale(c.exchange, c.argument); }},
        {{"POST", "/ui/api/services/{id}/restart", kAdmin},
         [](Server& s, const Call& c) { s.actions_.restart(c.exchange, c.argument); }},
        {{"POST", "/ui/api/services/{id}/rollback", kAdmin},
         [](Server& s, const Call& c) { s.actions_.roll_back(c.exchange, c.argument); }},
        {{"POST", "/ui/api/hosts/{id}/availability", kAdmin},
         [](Server& s, const Call& c) { s.actions_.set_availability(c.exchange, c.argument); }},
        {{"POST", "/ui/api/move", kAdmin},
         [](Server& s, const Call& c) { s.actions_.move(c.exchange); }},
        {{"POST", "/ui/api/protected/{name}/move", kAdmin},
         [](Server& s, const Call& c) { s.actions_.move_host(c.exchange, c.argument); }},
        {{"POST", "/ui/api/drill", kAdmin},
         [](Server& s, const Call& c) { s.actions_.drill(c.exchange); }},
        {{"POST", "/ui/api/snapshots", kAdmin},
         [](Server& s, const Call& c) { s.refresh(c, s.snapshots_, kOpenedSnapshotsAge); }},
        {{"POST", "/ui/api/updates", kAdmin},
         [](Server& s, const Call& c) { s.refresh(c, s.updates_, {}); }},
    };
    return kRows;
  }

  static std::span<const Row> socket_rows() {
    using enum Access;
    static const Row kRows[] = {
        {{"POST", "/kith/v1/ui/links", kAdmin}, [](Server& s, const Call& c) { s.make_link(c); }},
        {{"GET", "/kith/v1/ui/logins", kAdmin},
         [](Server& s, const Call& c) { s.logins_.list(c.exchange); }},
        {{"DELETE", "/kith/v1/ui/logins", kAdmin},
         [](Server& s, const Call& c) { s.logins_.revoke_all(c.exchange); }},
        {{"DELETE", "/kith/v1/ui/logins/{id}", kAdmin},
         [](Server& s, const Call& c) { s.logins_.revoke(c.exchange, c.argument); }},
    };
    return kRows;
  }

 private:
  /// The row of the request and its call; null if there is none.
  static std::pair<const Row*, Call> match(std::span<const Row> rows, const ExchangePtr& exchange) {
    const HttpRequestHead& request = exchange->request();
    const std::vector<std::string> path = path_segments(request.path);
    for (const Row& row : rows) {
      if (!row.route.matches_method(request.method) || !row.route.matches_path(path)) continue;
      const std::vector<std::string> pattern = path_segments(row.route.path);
      const auto differs = std::ranges::mismatch(path, pattern).in1;
      return {&row, {exchange, differs == path.end() ? std::string() : *differs}};
    }
    return {nullptr, {exchange, {}}};
  }

  bool from_socket(const ExchangePtr& exchange) {
    const auto [row, call] = match(socket_rows(), exchange);
    if (row != nullptr) row->handler(*this, call);
    return row != nullptr;
  }

  bool from_browser(const ExchangePtr& exchange) {
    const auto [row, call] = match(browser_rows(), exchange);
    if (row == nullptr) return false;
    if (const auto admitted = admit(row->route, exchange->request()))
      row->handler(*this, call);
    else
      send_refusal(exchange, admitted.error());
    return true;
  }

  Answer<void> admit(const Route& route, const HttpRequestHead& request) const {
    // Any site may link to the page.
    if (route.access == Access::kPublic && route.method == "GET") return {};
    if (auto same = check_same_origin(request); !same) return same;
    if (route.access == Access::kPublic || logins_.logged_in(request)) return {};
    return refuse(401, "this needs a login. Run `kith ui` on this host, and open its link");
  }

  void share(const Call& call, const std::function<Answer<std::string>()>& make,
             Duration max_age = kStateAge) {
    answers_.answer(call.exchange, call.exchange->request().path, max_age,
                    [&](const SharedAnswers::Done& done) { done(make()); });
  }

  void relay(const Call& call, const std::string& target, Duration max_age) {
    answers_.answer(call.exchange, target, max_age, [&](SharedAnswers::Done done) {
      calls_.ask(cluster_.self(), {"GET", target, {}, {}}, kRelayTimeout, std::move(done));
    });
  }

  /// A user has asked for it.
  void refresh(const Call& call, KeptList& list, Duration max_age) {
    list.refresh(cluster_.self(), max_age, {});
    answers_.expire(call.exchange->request().path);
    send_private(call.exchange, 200, "{}");
  }

  void snapshots(const Call& call) {
    const auto make = [this](SharedAnswers::Done done) {
      const auto with_setting = [this, tell = std::move(done)](const Answer<std::string>& answer) {
        if (!answer) return tell(answer);
        const Json setting = parse_json(*answer).value_or(Json());
        std::string ids;
        for (const Json& project : field(setting, {"projects"})) ids += text_at(project, "last_id");
        if (std::exchange(snapshot_ids_, ids) != ids) snapshots_.expire();
        snapshots_.set_source(text_at(setting, "repository"));
        snapshots_.refresh(cluster_.self(), kSnapshotsAge, kSnapshotsRetry);
        tell(snapshots_.json());
      };
      calls_.ask(cluster_.self(), {"GET", "/kith/v1/snapshots/setting", {}, {}}, kRelayTimeout,
                 with_setting);
    };
    answers_.answer(call.exchange, call.exchange->request().path, kProjectsAge, make);
  }

  /// Without `details`, in which a log option can put environment values.
  void container_logs(const Call& call) {
    if (!is_protected_container(cluster_, call.argument))
      return send_refusal(call.exchange,
                          {404, "no protected project has a container '" + call.argument + "'"});
    logs_.open(call.exchange, calls_.client_of(cluster_.self()),
               "/kith/v1/hosts/logs?container=" + percent_encode(call.argument) +
                   "&node=" + percent_encode(parameter(call.exchange, "host")));
  }

  void preview_move(const Call& call) {
    plan_host_move(cluster_, calls_, call.argument, parameter(call.exchange, "to"),
                   [exchange = call.exchange](const Answer<HostMove>& plan) {
                     if (!plan) return send_refusal(exchange, plan.error());
                     send_private(exchange, 200, to_json(plan->preview));
                   });
  }

  void primaries(const Call& call) {
    answers_.answer(call.exchange, "primaries", kSurveyAge, [this](SharedAnswers::Done done) {
      survey_primaries(cluster_, calls_, std::move(done));
    });
  }

  void make_link(const Call& call) {
    std::optional<Endpoint> listener = api_.network_address();
    if (!listener)
      return send_refusal(call.exchange,
                          {409,
                           "the dashboard is off, because api.listen is. Remove that key from "
                           "kith.yaml, and restart the agent"});
    if (listener->host == "0.0.0.0" || listener->host == "::")
      for (const NodeEntry& node : cluster_.nodes())
        if (node.self && node.info) listener->host = node.info->host_address;
    logins_.make_link(call.exchange, *listener);
  }

  Cluster& cluster_;
  ApiServer& api_;
  LoginApi logins_;
  SharedAnswers answers_;  ///< before those whose callbacks point into it
  AgentCalls calls_;
  Actions actions_;
  KeptList snapshots_;
  std::string snapshot_ids_;  ///< of the projects' last snapshots when `snapshots_` was refreshed
  KeptList updates_;
  LogRelay logs_;
};

Dashboard::Dashboard(Loop& loop, Cluster& cluster, ApiServer& server, const std::string& logins,
                     SaveLogins save)
    : server_(std::make_unique<Server>(loop, cluster, server, logins, std::move(save))) {}

Dashboard::~Dashboard() = default;

std::vector<Route> Dashboard::browser_routes() {
  std::vector<Route> out;
  for (const Server::Row& row : Server::browser_rows()) out.push_back(row.route);
  return out;
}

std::vector<Route> Dashboard::socket_routes() {
  std::vector<Route> out;
  for (const Server::Row& row : Server::socket_rows()) out.push_back(row.route);
  return out;
}

}  // namespace kith
