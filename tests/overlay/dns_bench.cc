// For bench/dns.py: a DnsServer over a zone of its own, and who asks it at a fixed rate.
//
//   dns_bench serve ADDRESS PORT NAMES
//   dns_bench echo ADDRESS PORT
//   dns_bench ask|ask-echo ADDRESS PORT NAMES FROM RATE SECONDS CHANGES_A_SECOND
//
// Service i has three tasks; their addresses tell the service and how often it was changed. The
// asker has the server change one, by a datagram to PORT + 1, and is told when that is done: what
// it asks from then on must be answered so. RATE 0: as fast as it goes, with 64 questions under
// way.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "overlay/dns/dns_server.h"

using namespace kith;

namespace {

constexpr uint32_t kTasks = 3;
constexpr uint32_t kBase = 0x0a400000;  // 10.64.0.0/10
constexpr uint32_t kVersions = 256;

/// Where task `task` of a service is after so many changes.
Ipv4 address_of(uint32_t service, uint32_t version, uint32_t task) {
  return {kBase + (service << 10 | (version % kVersions) << 2 | task)};
}

void put_tasks(DnsZone& zone, uint32_t service, uint32_t version) {
  const std::string name = "service-" + std::to_string(service);
  for (uint32_t task = 0; task < kTasks; ++task) {
    const std::string id = name + "." + std::to_string(task + 1);
    zone.put(DnsContainer{id,
                          id,
                          name,
                          std::to_string(task + 1),
                          {},
                          DnsState::kServing,
                          {{"n", address_of(service, version, task), {}}}});
  }
}

double cpu_seconds() {
  rusage used{};
  ::getrusage(RUSAGE_SELF, &used);
  const auto seconds = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) / 1e6;
  };
  return seconds(used.ru_utime) + seconds(used.ru_stime);
}

int serve(const std::string& address, uint16_t port, uint32_t names) {
  Loop loop;
  DnsZone zone;
  zone.put(DnsNetwork{"n", "app", *Ipv4Prefix::parse("10.64.0.0/10"), false});
  for (uint32_t i = 0; i < names; ++i) {
    zone.put(DnsService{"service-" + std::to_string(i), {{"n", {}, {}}}});
    put_tasks(zone, i, 0);
  }
  DnsServer server(loop, zone, Rng(1), {port, "/nonexistent"});
  server.serve({*Ipv4::parse(address)});
  for (const auto& [at, fault] : server.faults()) std::fprintf(stderr, "%s\n", fault.c_str());
  std::optional<UdpSocket> control;
  auto opened = UdpSocket::open(loop, {address, static_cast<uint16_t>(port + 1)},
                                [&](const Endpoint& from, ByteView bytes) {
                                  std::array<uint32_t, 2> change{};
                                  if (bytes.size() == sizeof change) {
                                    std::memcpy(change.data(), bytes.data(), sizeof change);
                                    put_tasks(zone, change[0], change[1]);
                                    control->send(from, bytes);
                                  } else {
                                    control->send(from, as_bytes(std::to_string(cpu_seconds())));
                                  }
                                });
  if (!opened || !server.faults().empty()) return 1;
  control.emplace(std::move(*opened));
  std::puts("ready");
  std::fflush(stdout);
  loop.run();
  return 0;
}

/// What this machine, and this loop, can do at all.
int echo(const std::string& address, uint16_t port) {
  Loop loop;
  std::optional<UdpSocket> socket;
  std::optional<UdpSocket> control;
  socket.emplace(
      std::move(*UdpSocket::open(loop, {address, port}, [&](const Endpoint& from, ByteView bytes) {
        socket->send(from, bytes);
      })));
  control.emplace(std::move(*UdpSocket::open(
      loop, {address, static_cast<uint16_t>(port + 1)}, [&](const Endpoint& from, ByteView) {
        control->send(from, as_bytes(std::to_string(cpu_seconds())));
      })));
  std::puts("ready");
  std::fflush(stdout);
  loop.run();
  return 0;
}

int64_t now_ns() {
  timespec t{};
  ::clock_gettime(CLOCK_MONOTONIC, &t);
  return int64_t{t.tv_sec} * 1'000'000'000 + t.tv_nsec;
}

int socket_to(const std::string& from, const std::string& address, uint16_t port, bool block) {
  const int fd = ::socket(AF_INET, SOCK_DGRAM | (block ? 0 : SOCK_NONBLOCK), 0);
  sockaddr_in at{};
  at.sin_family = AF_INET;
  ::inet_pton(AF_INET, from.c_str(), &at.sin_addr);
  if (::bind(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0) std::exit(2);
  at.sin_port = htons(port);
  ::inet_pton(AF_INET, address.c_str(), &at.sin_addr);
  if (::connect(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0) std::exit(2);
  const int size = 4 << 20;
  ::setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
  return fd;
}

class Asker {
 public:
  Asker(const std::string& from, const std::string& address, uint16_t port, uint32_t names,
        bool echo)
      : queries_(socket_to(from, address, port, false)),
        changes_(socket_to(from, address, static_cast<uint16_t>(port + 1), false)),
        cpu_(socket_to(from, address, static_cast<uint16_t>(port + 1), true)),
        done_(names, 0),
        begun_(names, 0),
        echo_(echo) {}

  int run(uint64_t rate, double seconds, uint64_t changes_a_second) {
    const double cpu_before = server_cpu();
    const int64_t start = now_ns();
    const auto end = start + static_cast<int64_t>(seconds * 1e9);
    uint64_t changed = 0;
    for (int64_t now = start; now < end; now = now_ns()) {
      hear();
      const auto due = [&](uint64_t a_second) {
        return 1 + static_cast<uint64_t>(static_cast<double>(now - start) * 1e-9 *
                                         static_cast<double>(a_second));
      };
      for (; changes_a_second > 0 && changed < due(changes_a_second); ++changed) change();
      if (rate == 0) {
        if (sent_ - answered_ < kWindow)
          ask(now);
        else
          wait(1'000'000);
        continue;
      }
      const auto next_at = [&] {
        return start +
               static_cast<int64_t>(static_cast<double>(sent_) * 1e9 / static_cast<double>(rate));
      };
      for (unsigned burst = 0; sent_ < due(rate) && burst < 8; ++burst) ask(next_at());
      wait(next_at() - now_ns());
    }
    const double cpu = server_cpu() - cpu_before;
    const int64_t patience = now_ns() + 500'000'000;
    while (answered_ < sent_ && now_ns() < patience) {
      hear();
      wait(1'000'000);
    }
    return report(static_cast<double>(end - start) * 1e-9, cpu, changed);
  }

 private:
  static constexpr uint64_t kWindow = 64;
  static constexpr size_t kIds = 65'536;
  static constexpr int64_t kWindowNs = 100'000'000;
  struct Question {
    int64_t due = 0;  ///< zero: answered
    uint32_t service = 0;
    uint32_t at_least = 0;  ///< version
    bool pointer = false;
  };

  double server_cpu() {
    char text[64] = {};
    (void)!::send(cpu_, "?", 1, 0);
    return ::recv(cpu_, text, sizeof text - 1, 0) > 0 ? std::atof(text) : 0;
  }

  /// Until something comes, at most so long. It must not spin: a process of real-time priority that
  /// does is held up by the kernel, 50 ms a second.
  void wait(int64_t ns) const {
    if (ns <= 0) return;
    std::array<pollfd, 2> both{{{queries_, POLLIN, 0}, {changes_, POLLIN, 0}}};
    const timespec limit{ns / 1'000'000'000, ns % 1'000'000'000};
    (void)::ppoll(both.data(), both.size(), &limit, nullptr);
  }

  void change() {
    const auto service = static_cast<uint32_t>(rng_.below(done_.size()));
    if (begun_[service] != done_[service]) return;  // one at a time
    const std::array<uint32_t, 2> what{service, ++begun_[service]};
    (void)!::send(changes_, what.data(), sizeof what, 0);
  }

  void ask(int64_t due) {
    const auto id = static_cast<uint16_t>(sent_++);
    Question& question = questions_[id];
    question = {due, static_cast<uint32_t>(rng_.below(done_.size())), 0, rng_.chance(1, 10)};
    question.at_least = done_[question.service];
    std::string name = "service-" + std::to_string(question.service);
    if (question.pointer)
      name = dns_reverse_name(address_of(question.service, question.at_least, 0));
    else if (const uint64_t form = rng_.below(4); form < 2)
      name = form == 0 ? "tasks." + name : name + ".app";
    const std::string wire = *dns_wire_name(name);
    const uint8_t type = question.pointer ? dns_type::kPtr : dns_type::kA;
    Bytes query{
        static_cast<uint8_t>(id >> 8), static_cast<uint8_t>(id), 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
    query.insert(query.end(), wire.begin(), wire.end());
    for (const uint8_t byte : {uint8_t{0}, type, uint8_t{0}, uint8_t{1}}) query.push_back(byte);
    (void)!::send(queries_, query.data(), query.size(), 0);
  }

  void hear() {
    std::array<uint8_t, 2048> buffer;
    std::array<uint32_t, 2> change{};
    while (::recv(changes_, change.data(), sizeof change, 0) == sizeof change)
      done_[change[0]] = std::max(done_[change[0]], change[1]);
    ssize_t size = 0;
    while ((size = ::recv(queries_, buffer.data(), buffer.size(), 0)) > 0) {
      const ByteView bytes(buffer.data(), static_cast<size_t>(size));
      Question& question = questions_[size_t{bytes[0]} << 8 | bytes[1]];
      if (question.due == 0) continue;
      latencies_.push_back(now_ns() - question.due);
      windows_[question.due / kWindowNs].push_back(latencies_.back());
      ++answered_;
      if (!echo_ && !right(question, bytes)) ++wrong_;
      question.due = 0;
    }
  }

  /// Three addresses of the service, of one version no older than when it was asked; for an
  /// address backwards, its name, unless it has been given up since.
  bool right(const Question& question, ByteView bytes) const {
    const size_t count = size_t{bytes[6]} << 8 | bytes[7];
    const unsigned code = bytes[3] & 0xf;
    if (question.pointer)
      return count == 1 || (code == 3 && begun_[question.service] != question.at_least);
    if (code != 0 || count != kTasks || bytes.size() < 16 * kTasks) return false;
    uint32_t seen = 0;
    uint32_t version = 0;
    for (size_t i = 0; i < kTasks; ++i) {
      const uint8_t* at = bytes.data() + bytes.size() - 16 * (kTasks - i) + 12;
      const uint32_t value =
          (uint32_t{at[0]} << 24 | uint32_t{at[1]} << 16 | uint32_t{at[2]} << 8 | at[3]) - kBase;
      if (value >> 10 != question.service) return false;
      if (i > 0 && (value >> 2 & 0xff) != version) return false;
      version = value >> 2 & 0xff;
      seen |= 1U << (value & 3);
    }
    const uint32_t newer = (version - question.at_least) % kVersions;
    return seen == 7 && newer <= begun_[question.service] - question.at_least;
  }

  static double us(std::vector<int64_t>& latencies, double share) {
    if (latencies.empty()) return 0;
    std::sort(latencies.begin(), latencies.end());
    const auto at = static_cast<size_t>(share * static_cast<double>(latencies.size() - 1));
    return static_cast<double>(latencies[at]) / 1e3;
  }

  int report(double seconds, double cpu, uint64_t changed) {
    std::vector<double> in_windows;
    for (auto& [number, window] : windows_) in_windows.push_back(us(window, 0.99));
    std::sort(in_windows.begin(), in_windows.end());
    std::printf(
        "{\"asked\": %llu, \"answered\": %llu, \"wrong\": %llu, \"changes\": %llu, "
        "\"a_second\": %.0f, \"p50_us\": %.0f, \"p99_us\": %.0f, \"p999_us\": %.0f, "
        "\"window_p99_us\": %.0f, \"server_cpu\": %.3f}\n",
        static_cast<unsigned long long>(sent_), static_cast<unsigned long long>(answered_),
        static_cast<unsigned long long>(wrong_), static_cast<unsigned long long>(changed),
        static_cast<double>(answered_) / seconds, us(latencies_, 0.5), us(latencies_, 0.99),
        us(latencies_, 0.999), in_windows.empty() ? 0 : in_windows[in_windows.size() / 2],
        cpu / seconds);
    return 0;
  }

  int queries_;
  int changes_;
  int cpu_;
  Rng rng_{1};
  std::vector<uint32_t> done_;   ///< changes that the server has confirmed, by service
  std::vector<uint32_t> begun_;  ///< and that it was told
  std::vector<Question> questions_ = std::vector<Question>(kIds);
  std::vector<int64_t> latencies_;
  std::map<int64_t, std::vector<int64_t>> windows_;
  bool echo_;
  uint64_t sent_ = 0;
  uint64_t answered_ = 0;
  uint64_t wrong_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  const auto number = [&words](size_t at) { return std::strtoull(words[at].c_str(), nullptr, 10); };
  if (words.size() == 3 && words[0] == "echo")
    return echo(words[1], static_cast<uint16_t>(number(2)));
  if (words.size() == 4 && words[0] == "serve")
    return serve(words[1], static_cast<uint16_t>(number(2)), static_cast<uint32_t>(number(3)));
  if (words.size() == 8 && (words[0] == "ask" || words[0] == "ask-echo"))
    return Asker(words[4], words[1], static_cast<uint16_t>(number(2)),
                 static_cast<uint32_t>(number(3)), words[0] == "ask-echo")
        .run(number(5), std::atof(words[6].c_str()), number(7));
  std::fputs("see the head of tests/overlay/dns_bench.cc\n", stderr);
  return 2;
}
