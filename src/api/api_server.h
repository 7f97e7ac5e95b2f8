#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/docker/docker_api.h"
#include "api/native/native_api.h"
#include "base/result.h"
#include "cluster/cluster.h"
#include "io/http_server.h"
#include "io/stream.h"

namespace kith {

struct ApiConfig {
  std::string socket = "/run/kith/docker.sock";
  std::string group = "docker";    ///< of the socket's file, if the host has such a group
  std::optional<Endpoint> listen;  ///< TCP, for what is mounted; nothing: off
  bool public_routes = false;      ///< `listen` also serves those of the native API
  bool listen_ahead = false;       ///< the host may get the address of `listen` later
  ListenOptions socket_options = {};
  std::vector<std::string> names = {};    ///< further values of Host that `listen` accepts
  ClusterAdmission* admission = nullptr;  ///< must outlive the server
};

/// Both APIs on the unix socket, and reads of kith's own on TCP. Destroying it cuts every client
/// and removes the socket. `loop` and `cluster` must outlive it.
class ApiServer {
 public:
  /// Makes the socket's folder if it is missing. Fails if one of the addresses cannot be had; the
  /// message names it and the mend.
  [[nodiscard]] static Result<std::unique_ptr<ApiServer>> open(Loop& loop, Cluster& cluster,
                                                               const ApiConfig& config);
  ApiServer(const ApiServer&) = delete;
  ApiServer& operator=(const ApiServer&) = delete;

  /// As a client of the unix socket.
  void serve(ByteStream stream) { local_server_.serve(std::move(stream)); }

  /// Sees each request before both APIs do, after the Host and Origin checks. True: it answers.
  using Mounted = std::function<bool(const ExchangePtr&, Access)>;
  void mount(Mounted handler) { mounted_ = std::move(handler); }

  [[nodiscard]] size_t connections() const {
    return local_server_.connections() + network_server_.connections();
  }
  /// Where TCP really listens; nothing if it is off.
  [[nodiscard]] std::optional<Endpoint> network_address() const;

 private:
  ApiServer(Loop& loop, Cluster& cluster);
  Status listen(Loop& loop, const ApiConfig& config);
  void handle(const ExchangePtr& exchange, Access access);

  std::vector<std::string> names_;
  bool public_routes_ = false;
  Mounted mounted_;
  DockerApi docker_;
  NativeApi native_;
  HttpServer local_server_;
  HttpServer network_server_;
  std::optional<Listener> local_;
  std::optional<Listener> network_;
};

/// The id of a group in /etc/group, read without NSS, which a static program must not touch.
[[nodiscard]] std::optional<unsigned> group_id(const std::string& name);

}  // namespace kith
