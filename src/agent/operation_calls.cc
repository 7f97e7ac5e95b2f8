#include "agent/operation_calls.h"

#include <system_error>
#include <thread>
#include <utility>

#include "agent/update_work.h"
#include "cli/projects/local_work.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "cluster/host_calls.h"
#include "probes/cluster_view.h"
#include "probes/port_probe.h"
#include "probes/site_probe.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/steps.h"
#include "state/points_json.h"

namespace kith {
namespace {

constexpr Duration kCallPatience = std::chrono::seconds(60);
constexpr Duration kFetchPatience = std::chrono::hours(2);
constexpr Duration kPingPatience = std::chrono::seconds(3);
constexpr Duration kWorkPoll = std::chrono::milliseconds(50);

std::string move_route(const op::RequestMove& move) {
  std::string route =
      "/kith/v1/move?slot=" + percent_encode(move.slot.text()) + "&to=" + move.to.docker_id();
  for (const std::string& bind : move.binds) route += "&bind=" + percent_encode(bind);
  for (const std::string& project : move.leaves) route += "&leave=" + percent_encode(project);
  return route;
}

}  // namespace

OperationCalls::OperationCalls(Loop& loop, Cluster& cluster, std::string socket,
                               std::string docker_socket, Answered answered)
    : loop_(loop),
      cluster_(cluster),
      socket_(std::move(socket)),
      docker_socket_(std::move(docker_socket)),
      answered_(std::move(answered)),
      poll_(loop, [this] { collect(); }) {}

OperationCalls::~OperationCalls() = default;

void OperationCalls::run(const OperationCall& call) {
  const op::Action& action = call.what->action;
  if (const auto* move = std::get_if<op::RequestMove>(&action))
    return request(call.id, cluster_.self(), json_request("POST", move_route(*move)),
                   kCallPatience);
  if (const auto* ping = std::get_if<op::Ping>(&action))
    return request(call.id, ping->host, json_request("GET", "/kith/v1/keys"), kPingPatience);
  if (const auto* step = std::get_if<op::RestoreCall>(&action))
    return request(call.id, step->host,
                   json_request("POST", "/kith/v1/restores/" + step->step, to_json(step->record)),
                   std::max(step->patience, kCallPatience));
  if (const auto* image = std::get_if<op::FetchImage>(&action))
    return request(
        call.id, image->host,
        json_request("POST", "/kith/v1/images/fetch?service=" + image->service_id, image->pin),
        kFetchPatience);
  if (const auto* point = std::get_if<op::RequestPoint>(&action))
    return request_point(call.id, *point);
  const auto* probe = std::get_if<op::ProbePort>(&action);
  if (probe == nullptr) return work(call);
  const DrillPort& port = probe->port;
  const Endpoint to = drill_endpoint(port, probe->host, cluster_view(cluster_));
  const auto done = [this, id = call.id](PortAnswer got, uint16_t status = 0) {
    answer(id, std::to_string(static_cast<int>(got)) + (status == 0 ? "" : std::to_string(status)));
  };
  if (port.site.empty())
    running_[call.id].probe = std::make_shared<PortProbe>(loop_, to, port.before, done);
  else
    running_[call.id].probe = std::make_shared<SiteProbe>(
        loop_, to, port.site,
        [port, done](uint16_t status) { done(site_answer(port, status), status); });
}

void OperationCalls::request(uint64_t call, const NodeId& host, HttpRequest asked,
                             Duration timeout) {
  HttpClient client = host == cluster_.self() ? HttpClient(loop_, StreamAddress::local(socket_))
                                              : client_of_host(loop_, cluster_, host);
  running_[call].request = client.request(
      std::move(asked), {.timeout = timeout},
      [this, call](const Result<HttpResponse>& got) { answer(call, body_or_error(got)); });
}

void OperationCalls::request_point(uint64_t call, const op::RequestPoint& point) {
  std::string why = "it lacks the last writes";
  for (const CopyLink& link : cluster_.storage()->copies().copier().links) {
    if (!link.sends || std::ranges::count(link.items, point.item) == 0) continue;
    if (link.current_at >= point.written)
      return request(call, link.peer,
                     json_request("POST", "/kith/v1/points/take",
                                  json_text(PointOrder{.items = {point.item}})),
                     kCallPatience);
    if (!link.error.empty()) why = link.error;
  }
  std::promise<Result<std::string>> outcome;
  running_[call].work = outcome.get_future();
  outcome.set_value(fail(ErrorCode::kUnavailable, why));
  poll_.start_repeating(kWorkPoll);
}

// It blocks for as long as Docker takes, and talks to this agent as a command would.
void OperationCalls::work(const OperationCall& call) {
  const auto outcome = std::make_shared<std::promise<Result<std::string>>>();
  running_[call.id].work = outcome->get_future();
  poll_.start_repeating(kWorkPoll);
  try {
    std::thread([outcome, what = call.what, socket = socket_, docker = docker_socket_] {
      const auto* update = std::get_if<op::UpdateWork>(&what->action);
      outcome->set_value(update != nullptr ? do_update_work(socket, docker, *update)
                                           : do_local_work(AgentClient(socket),
                                                           std::get<op::LocalWork>(what->action)));
    }).detach();
  } catch (const std::system_error& error) {
    outcome->set_value(fail(ErrorCode::kUnavailable, error.what()));
  }
}

void OperationCalls::collect() {
  for (auto& [call, running] : running_)
    if (running.work.valid() && running.work.wait_for(Duration{}) == std::future_status::ready)
      return answer(call, running.work.get());
  if (running_.empty()) poll_.stop();
}

void OperationCalls::answer(uint64_t call, Result<std::string> outcome) {
  const Answered tell = answered_;
  running_.erase(call);
  tell(call, std::move(outcome));
}

}  // namespace kith
