#include "small_net.h"

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace kith::test {
namespace {

constexpr int kLookEveryMs = 20;

sockaddr_in at(const std::string& address, uint16_t port) {
  sockaddr_in out{};
  out.sin_family = AF_INET;
  out.sin_port = htons(port);
  inet_pton(AF_INET, address.c_str(), &out.sin_addr);
  return out;
}

int listen_at(int type, uint16_t port) {
  const int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
  const sockaddr_in any = at("0.0.0.0", port);
  const int one = 1;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  REQUIRE(bind(fd, reinterpret_cast<const sockaddr*>(&any), sizeof any) == 0);
  if (type == SOCK_STREAM) REQUIRE(listen(fd, 512) == 0);
  return fd;
}

std::string answer_of(const std::string& name, const sockaddr_in& from) {
  char text[INET_ADDRSTRLEN] = {};
  inet_ntop(AF_INET, &from.sin_addr, text, sizeof text);
  return name + " " + text;
}

void answer_tcp(int listener, const std::string& name) {
  sockaddr_in from{};
  socklen_t length = sizeof from;
  const int fd = accept(listener, reinterpret_cast<sockaddr*>(&from), &length);
  if (fd < 0) return;
  const std::string answer = answer_of(name, from);
  (void)!write(fd, answer.data(), answer.size());
  close(fd);
}

void answer_udp(int fd, const std::string& name) {
  char question[64];
  sockaddr_in from{};
  socklen_t length = sizeof from;
  if (recvfrom(fd, question, sizeof question, 0, reinterpret_cast<sockaddr*>(&from), &length) < 0)
    return;
  const std::string answer = answer_of(name, from);
  sendto(fd, answer.data(), answer.size(), 0, reinterpret_cast<sockaddr*>(&from), length);
}

int socket_to(int type, const std::string& address, uint16_t port, int patience_ms, int& rc) {
  const int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
  const timeval patience{patience_ms / 1'000, patience_ms % 1'000 * 1'000};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  const sockaddr_in to = at(address, port);
  rc = connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to);
  return fd;
}

std::string hear(int fd) {
  char answer[64];
  const ssize_t size = recv(fd, answer, sizeof answer, 0);
  if (size > 0) return {answer, static_cast<size_t>(size)};
  return errno == ECONNREFUSED ? "refused" : "no answer";
}

std::string ask(int type, const std::string& address, uint16_t port, int patience_ms) {
  int rc = 0;
  const int fd = socket_to(type, address, port, patience_ms, rc);
  std::string out = errno == ECONNREFUSED ? "refused" : "no answer";
  if (rc == 0) {
    if (type == SOCK_DGRAM) (void)!send(fd, "?", 1, 0);
    out = hear(fd);
  }
  close(fd);
  return out;
}

}  // namespace

void sh(const std::string& command) {
  REQUIRE_MESSAGE(std::system(command.c_str()) == 0, command);
}

void in_namespace(const std::string& name, const std::function<void()>& body) {
  std::thread([&] {
    const int fd = open(("/run/netns/" + name).c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0 || setns(fd, CLONE_NEWNET) != 0) std::abort();
    close(fd);
    body();
  }).join();
}

SmallNet::SmallNet() {
  for (const char* name : {"switch", "A", "B", "X", "a1", "a2", "b1", "c1"})
    sh(std::string("ip netns add ") + name + " && ip -n " + name + " link set lo up");
  sh("ip -n switch link add br0 type bridge && ip -n switch link set br0 up");
  int number = 0;
  for (const char* name : {"A", "B", "X"}) {
    const std::string n = std::to_string(++number);
    sh("ip -n switch link add p" + n + " type veth peer name eth0 netns " + name +
       " && ip -n switch link set p" + n + " master br0 up && ip -n " + name +
       " addr add 10.98.0." + n + "/24 dev eth0 && ip -n " + name + " link set eth0 up");
  }
  host("A", 1);
  host("B", 2);
  sh("ip -n A link add kbr1 type bridge && ip -n A addr add 10.211.1.1/16 dev kbr1 && "
     "ip -n A link set kbr1 up");
  container("a1", "A", "kbr0", "10.210.1.10", "10.210.1.1");
  container("a2", "A", "kbr0", "10.210.1.11", "10.210.1.1");
  container("b1", "B", "kbr0", "10.210.2.10", "10.210.2.1");
  container("c1", "A", "kbr1", "10.211.1.10", "10.211.1.1");
}

SmallNet::~SmallNet() {
  stop_serving();
  for (const char* name : {"switch", "A", "B", "X", "a1", "a2", "b1", "c1"})
    (void)std::system((std::string("ip netns del ") + name).c_str());
}

void SmallNet::host(const std::string& name, int number) {
  const std::string n = std::to_string(number);
  const std::string in = "ip netns exec " + name + " ";
  sh("ip -n " + name + " link add kbr0 type bridge && ip -n " + name + " addr add 10.210." + n +
     ".1/16 dev kbr0 && ip -n " + name + " addr add 10.210.255.7/32 dev kbr0 && ip -n " + name +
     " link set kbr0 up mtu 1450");
  tunnel(name);
  // Only this bridge's frames pass the firewall.
  sh(in +
     "sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=0 "
     "net.ipv4.conf.kbr0.route_localnet=1 && ip -n " +
     name + " link set kbr0 type bridge nf_call_iptables 1");
  sh(in + "iptables -P FORWARD DROP && " + in + "iptables -N DOCKER-USER && " + in +
     "iptables -A FORWARD -j DOCKER-USER");
  sh(in +
     "iptables -A DOCKER-USER -o kbr0 -m conntrack --ctstate DNAT --ctdir ORIGINAL -j ACCEPT "
     "&& " +
     in +
     "iptables -A DOCKER-USER -i kbr0 -m conntrack --ctstate DNAT --ctdir REPLY "
     "-j ACCEPT");
  for (const std::string bridge : {"kbr0", "kbr1"}) {
    const std::string other = bridge == "kbr0" ? "kbr1" : "kbr0";
    sh(in + "iptables -A FORWARD -i " + bridge + " -o " + other + " -j DROP && " + in +
       "iptables -A FORWARD -o " + bridge +
       " -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT "
       "&& " +
       in + "iptables -A FORWARD -i " + bridge + " -j ACCEPT");
  }
  sh(in + "iptables -t nat -A POSTROUTING -s 10.210.0.0/16 ! -o kbr0 -j MASQUERADE");
}

void SmallNet::tunnel(const std::string& host) {
  const std::string own = host == "A" ? "10.98.0.1" : "10.98.0.2";
  const std::string other = host == "A" ? "10.98.0.2" : "10.98.0.1";
  const std::string in = "ip netns exec " + host + " ";
  sh("ip -n " + host + " link add kvx0 type vxlan id 4999 local " + own +
     " dstport 7119 nolearning && ip -n " + host + " link set kvx0 mtu 1450 master kbr0 up && " +
     in + "bridge link set dev kvx0 neigh_suppress on && " + in +
     "bridge fdb append 00:00:00:00:00:00 dev kvx0 dst " + other + " self permanent");
}

void SmallNet::container(const std::string& name, const std::string& host,
                         const std::string& bridge, const std::string& address,
                         const std::string& gateway) {
  sh("ip -n " + host + " link add v" + name + " type veth peer name eth0 netns " + name +
     " && ip -n " + host + " link set v" + name + " master " + bridge + " up && ip netns exec " +
     host + " bridge link set dev v" + name + " hairpin on && ip -n " + name + " addr add " +
     address + "/16 dev eth0 && ip -n " + name + " link set eth0 up mtu 1450 && ip -n " + name +
     " route add default via " + gateway);
}

void SmallNet::serve(const std::string& where, uint16_t port, const std::function<void()>& before) {
  Server server{where};
  in_namespace(where, [&] {
    if (before) before();
    server.tcp = listen_at(SOCK_STREAM, port);
    server.udp = listen_at(SOCK_DGRAM, port);
  });
  if (answering_.joinable()) {
    stop_ = true;
    answering_.join();
    stop_ = false;
  }
  servers_.push_back(server);
  answering_ = std::thread([this] {
    std::vector<pollfd> waiting;
    for (const Server& one : servers_)
      for (const int fd : {one.tcp, one.udp}) waiting.push_back({fd, POLLIN, 0});
    while (!stop_) {
      if (poll(waiting.data(), waiting.size(), kLookEveryMs) <= 0) continue;
      for (size_t i = 0; i < waiting.size(); ++i) {
        if (waiting[i].revents == 0) continue;
        const Server& one = servers_[i / 2];
        i % 2 == 0 ? answer_tcp(one.tcp, one.name) : answer_udp(one.udp, one.name);
      }
    }
  });
}

void SmallNet::stop_serving() {
  stop_ = true;
  if (answering_.joinable()) answering_.join();
  stop_ = false;
  for (const Server& server : servers_)
    for (const int fd : {server.tcp, server.udp}) close(fd);
  servers_.clear();
}

std::string ask_tcp(const std::string& from, const std::string& address, uint16_t port,
                    int patience_ms) {
  std::string out;
  in_namespace(from, [&] { out = ask(SOCK_STREAM, address, port, patience_ms); });
  return out;
}

std::string ask_udp(const std::string& from, const std::string& address, uint16_t port,
                    int patience_ms) {
  std::string out;
  in_namespace(from, [&] { out = ask(SOCK_DGRAM, address, port, patience_ms); });
  return out;
}

Flow::Flow(const std::string& from, const std::string& address, uint16_t port) {
  in_namespace(from, [&] {
    int rc = 0;
    fd_ = socket_to(SOCK_DGRAM, address, port, 1'000, rc);
  });
}

Flow::~Flow() {
  close(fd_);
}

std::string Flow::ask() const {
  (void)!send(fd_, "?", 1, 0);
  return hear(fd_);
}

std::map<std::string, int> ask_often(const std::function<std::string()>& ask, int times) {
  std::map<std::string, int> out;
  for (int i = 0; i < times; ++i) ++out[ask()];
  return out;
}

}  // namespace kith::test
