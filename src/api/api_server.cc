#include "api/api_server.h"

#include <unistd.h>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "api/network_request.h"
#include "io/handover.h"

namespace kith {
namespace {

/// Who may use the socket may as well read an answer in a pager, and think.
HttpServerLimits patient() {
  HttpServerLimits limits;
  limits.drain_timeout = std::chrono::hours(1);
  return limits;
}

}  // namespace

std::optional<unsigned> group_id(const std::string& name) {
  std::ifstream file("/etc/group");
  for (std::string line; std::getline(file, line);) {
    if (!line.starts_with(name + ":")) continue;
    const size_t second = line.find(':', name.size() + 1);
    if (second == line.npos) return {};
    unsigned id = 0;
    const auto [end, error] =
        std::from_chars(line.data() + second + 1, line.data() + line.size(), id);
    if (error == std::errc() && end != line.data() + line.size() && *end == ':') return id;
  }
  return {};
}

ApiServer::ApiServer(Loop& loop, Cluster& cluster)
    : docker_(loop, cluster),
      native_(loop, cluster),
      local_server_(
          loop, [this](const ExchangePtr& exchange) { handle(exchange, Access::kAdmin); },
          patient()),
      network_server_(loop, [this, &cluster](const ExchangePtr& exchange) {
        if (const auto ok = check_network_request(exchange->request(), cluster, names_); !ok)
          return exchange->send_error(ok.error().status, ok.error().message);
        handle(exchange, Access::kPublic);
      }) {}

void ApiServer::handle(const ExchangePtr& exchange, Access access) {
  if (mounted_ && mounted_(exchange, access)) return;
  if (access == Access::kPublic && !public_routes_ &&
      exchange->request().path != "/kith/v1/monitor")
    return exchange->send_error(
        403,
        "this port serves only the dashboard. To serve metrics and status without a login, add the "
        "line `api.listen: 127.0.0.1:7118` to kith.yaml and restart the agent");
  const std::string& method = exchange->request().method;
  if (access == Access::kPublic && method != "GET" && method != "HEAD")
    return exchange->send_error(405,
                                "this port answers GET only; changes go through the unix socket");
  if (NativeApi::owns(exchange->request().path))
    native_.handle(exchange, access);
  else
    docker_.handle(exchange, access);
}

Result<std::unique_ptr<ApiServer>> ApiServer::open(Loop& loop, Cluster& cluster,
                                                   const ApiConfig& config) {
  std::unique_ptr<ApiServer> server(new ApiServer(loop, cluster));
  server->names_ = config.names;
  server->public_routes_ = config.public_routes;
  server->native_.admission().serve(config.admission);
  if (auto status = server->listen(loop, config); !status) return fail(status.error());
  return server;
}

Status ApiServer::listen(Loop& loop, const ApiConfig& config) {
  std::error_code error;
  const auto folder = std::filesystem::path(config.socket).parent_path();
  if (!folder.empty()) std::filesystem::create_directories(folder, error);
  if (error) return fail("api.socket: cannot make " + folder.string() + ": " + error.message());
  auto local =
      Listener::open(loop, StreamAddress::local(config.socket), config.socket_options,
                     [this](ByteStream stream) { local_server_.serve(std::move(stream)); });
  if (!local) return fail(local.error().code, "api.socket: " + local.error().message);
  local_.emplace(std::move(*local));
  // Without the right to change it the group stays; root can use the socket all the same.
  if (const auto group = group_id(config.group))
    if (::chown(config.socket.c_str(), static_cast<uid_t>(-1), *group) != 0 && errno != EPERM)
      return fail("api.socket: cannot give " + config.socket + " to group " + config.group + ": " +
                  std::strerror(errno));
  if (!config.listen) return {};
  const auto serve = [this](ByteStream stream) { network_server_.serve(std::move(stream)); };
  auto network = Listener::open(loop, StreamAddress::at(*config.listen), ListenOptions{}, serve);
  if (!network && config.listen_ahead)
    if (auto bound = BoundSocket::bind(*config.listen, true))
      network = Listener::adopt(loop, bound->release(), serve);
  if (!network) return fail(network.error().code, "api.listen: " + network.error().message);
  network_.emplace(std::move(*network));
  return {};
}

std::optional<Endpoint> ApiServer::network_address() const {
  if (!network_) return {};
  return network_->address().tcp;
}

}  // namespace kith
