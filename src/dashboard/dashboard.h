#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "api/api_server.h"

namespace kith {

/// Adds the dashboard to an ApiServer for as long as it exists: the web client and its routes on
/// `api.listen`, and the routes of `kith ui` on the socket. See src/dashboard/README.md.
class Dashboard {
 public:
  /// May block: it runs on another thread.
  using SaveLogins = std::function<Status(const std::string&)>;

  /// The first three must outlive it. `logins`: what `save` was last given.
  Dashboard(Loop& loop, Cluster& cluster, ApiServer& server, const std::string& logins,
            SaveLogins save);
  ~Dashboard();
  Dashboard(const Dashboard&) = delete;
  Dashboard& operator=(const Dashboard&) = delete;

  /// Those on `api.listen`. Here kAdmin means a login.
  [[nodiscard]] static std::vector<Route> browser_routes();
  [[nodiscard]] static std::vector<Route> socket_routes();

 private:
  class Server;
  std::unique_ptr<Server> server_;
};

}  // namespace kith
