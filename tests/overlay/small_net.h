#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <string>
#include <thread>
#include <vector>

namespace kith::test {

/// Runs a command line; the test fails if it does.
void sh(const std::string& command);
/// Calls `body` on a thread of its own in the network namespace of this name.
void in_namespace(const std::string& name, const std::function<void()>& body);

/// Two hosts A and B and a stranger X on a switch (10.98.0.1, .2, .3). On each host a bridge kbr0
/// of 10.210.0.0/16, joined by VXLAN; containers a1, a2 of A (10.210.1.10, .11) and b1 of B
/// (10.210.2.10). A has a second network, kbr1 of 10.211.0.0/16, with a container c1 (10.211.1.10).
/// The hosts' firewalls are Docker's: FORWARD drops what no bridge's rule accepts, and DOCKER-USER
/// lets pass what docs/design/overlay.md says. The service's address 10.210.255.7 is on both.
class SmallNet {
 public:
  SmallNet();
  ~SmallNet();
  SmallNet(const SmallNet&) = delete;
  SmallNet& operator=(const SmallNet&) = delete;

  /// Starts to answer at this port, TCP and UDP, in the namespace: `<name> <address of who asks>`.
  /// `before`: called on the thread that opens the sockets.
  void serve(const std::string& where, uint16_t port, const std::function<void()>& before = {});
  void stop_serving();
  /// Connects the namespace to a bridge of the host's.
  void container(const std::string& name, const std::string& host, const std::string& bridge,
                 const std::string& address, const std::string& gateway);
  /// The device on A or B that joins its kbr0 to the other's.
  static void tunnel(const std::string& host);

 private:
  void host(const std::string& name, int number);

  struct Server {
    std::string name;
    int tcp = -1;
    int udp = -1;
  };
  std::vector<Server> servers_;
  std::thread answering_;
  std::atomic<bool> stop_{false};
};

/// What the answer was, or `refused`, `no answer`.
[[nodiscard]] std::string ask_tcp(const std::string& from, const std::string& address,
                                  uint16_t port, int patience_ms = 1'000);
[[nodiscard]] std::string ask_udp(const std::string& from, const std::string& address,
                                  uint16_t port, int patience_ms = 300);
/// Datagrams from one port.
class Flow {
 public:
  Flow(const std::string& from, const std::string& address, uint16_t port);
  ~Flow();
  Flow(const Flow&) = delete;
  Flow& operator=(const Flow&) = delete;
  [[nodiscard]] std::string ask() const;

 private:
  int fd_ = -1;
};
/// How often each answer came.
[[nodiscard]] std::map<std::string, int> ask_often(const std::function<std::string()>& ask,
                                                   int times);

}  // namespace kith::test
