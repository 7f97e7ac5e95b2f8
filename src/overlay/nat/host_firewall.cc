#include "overlay/nat/host_firewall.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/netfilter_ipv4/ip_tables.h>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <sstream>

#include "io/command.h"
#include "overlay/plan/path_port.h"

namespace kith {
namespace {

constexpr const char* kChain = "KITH-FORWARD";
constexpr const char* kInputChain = "KITH-INPUT";
constexpr const char* kInput = "INPUT";
constexpr const char* kFromBridges =
    "-i kbr+ ";  // spares all else the look: tunnels' packets first
constexpr const char* kDockers = "DOCKER-USER";
constexpr const char* kForward = "FORWARD";

/// `iptables -w 5` and the words, as far as it can be run. The lock is held by others for moments.
Result<CommandEnd> iptables(const std::string& words) {
  std::vector<std::string> all = {"iptables", "-w", "5"};
  std::istringstream rest(words);
  for (std::string word; rest >> word;) all.push_back(word);
  return run_command(all);
}

bool succeeds(const std::string& words) {
  const auto end = iptables(words);
  return end && end->status == 0;
}

/// The whole table `filter`, a rule a line, in the words that iptables has for it.
Result<std::vector<std::string>> standing() {
  const auto end = iptables("-S");
  if (!end) return fail(end.error());
  if (end->status == kNoSuchProgram) return std::vector<std::string>{};
  if (end->status != 0) return fail("iptables -S: " + end->errors);
  std::vector<std::string> out;
  std::istringstream lines(end->output);
  for (std::string line; std::getline(lines, line);) out.push_back(line);
  return out;
}

bool has(const std::vector<std::string>& lines, const std::string& line) {
  return std::ranges::find(lines, line) != lines.end();
}

std::vector<std::string> of_chains(const std::vector<std::string>& lines) {
  std::vector<std::string> out;
  std::ranges::copy_if(lines, std::back_inserter(out), [](const std::string& line) {
    return line.starts_with(std::string("-A ") + kChain + " ") ||
           line.starts_with(std::string("-A ") + kInputChain + " ");
  });
  return out;
}

std::string jump(const std::string& chain, const std::string& to) {
  return chain + " -j " + to;
}

/// Before all else. `which`: of which packets, as iptables takes it; empty: of all.
bool jump_stands(const std::vector<std::string>& lines, const std::string& chain, const char* to,
                 const std::string& which = "") {
  const std::string rule = which + "-j " + to;
  return has(lines, "-A " + chain + " " + rule) || succeeds("-I " + chain + " 1 " + rule);
}

/// `-A CHAIN -j RETURN`, with a comment or without.
bool returns_always(const std::string& rule, const std::string& chain) {
  const std::string head = "-A " + chain + " ";
  return rule == head + "-j RETURN" ||
         (rule.starts_with(head + "-m comment --comment ") && rule.ends_with(" -j RETURN") &&
          rule.find(" -m ", head.size() + 3) == rule.npos);
}

/// Once, and behind all rules of the chain that are ever looked at: those before the RETURN that
/// some versions of Docker end it with.
bool jump_stands_last(const std::vector<std::string>& lines, const std::string& chain,
                      const char* to) {
  std::vector<std::string> rules;
  std::ranges::copy_if(lines, std::back_inserter(rules), [&](const std::string& line) {
    return line.starts_with("-A " + chain + " ");
  });
  const std::string wanted = "-A " + jump(chain, to);
  const auto end = std::ranges::find_if(
      rules, [&](const std::string& rule) { return returns_always(rule, chain); });
  const auto times = std::ranges::count(rules, wanted);
  if (times == 1 && end != rules.begin() && *std::prev(end) == wanted) return true;
  const auto behind = (end - rules.begin()) - std::count(rules.begin(), end, wanted);
  for (auto left = times; left > 0; --left)
    if (!succeeds("-D " + jump(chain, to))) return false;
  return succeeds("-I " + chain + " " + std::to_string(behind + 1) + " -j " + to);
}

/// Behind all rules of FORWARD. Whenever Docker makes a network it takes the jump to DOCKER-USER
/// away for a moment: what is begun then would be dropped without this. From Docker 28 it must
/// precede DOCKER-FORWARD, which drops what Docker has not published.
bool jump_stands_behind_dockers(const std::vector<std::string>& lines) {
  const std::string wanted = "-A " + jump(kForward, kChain);
  const auto ours = std::ranges::find(lines, wanted);
  const auto theirs = std::ranges::find(lines, "-A " + jump(kForward, kDockers));
  const auto drops = std::find(theirs, lines.end(), "-A " + jump(kForward, "DOCKER-FORWARD"));
  if (ours < drops && (theirs == lines.end() || theirs < ours)) return true;
  if (ours != lines.end() && !succeeds("-D " + jump(kForward, kChain))) return false;
  if (drops == lines.end()) return succeeds(wanted);
  const auto before = std::count_if(lines.begin(), drops, [&](const std::string& line) {
    return line != wanted && line.starts_with(std::string("-A ") + kForward + " ");
  });
  return succeeds(std::string("-I ") + kForward + " " + std::to_string(before + 1) + " -j " +
                  kChain);
}

/// Entries and bytes of the legacy table `filter`.
std::optional<std::pair<uint32_t, uint32_t>> legacy_mark() {
  const int fd = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
  if (fd < 0) return std::nullopt;
  ipt_getinfo info{};
  std::strncpy(info.name, "filter", sizeof info.name - 1);
  socklen_t length = sizeof info;
  const int rc = getsockopt(fd, IPPROTO_IP, IPT_SO_GET_INFO, &info, &length);
  close(fd);
  if (rc != 0) return std::nullopt;
  return std::pair{info.num_entries, info.size};
}

}  // namespace

std::vector<std::string> HostFirewall::rules(const Passage& passage) {
  std::vector<std::string> out;
  const auto add = [&](const char* chain, const std::string& rule) {
    out.push_back(std::string("-A ") + chain + " " + rule + " -j ACCEPT");
  };
  for (const auto& [bridge, subnet] : passage.bridges) {
    add(kChain, "-i " + bridge + " -o " + bridge);
    const std::string own = "-d " + subnet.text() + " -i " + bridge + " -p ";
    for (const char* asked : {"udp --dport 53", "tcp --dport 53"}) add(kInputChain, own + asked);
    add(kInputChain, own + "tcp --dport " + std::to_string(kResolverTcpPort));
    add(kInputChain, own + "udp --dport " + std::to_string(kPathPort));
  }
  if (passage.ingress.empty()) return out;
  // A local replica is reached on the network of its default route.
  for (const auto& [bridge, subnet] : passage.bridges) {
    add(kChain, "-o " + bridge + " -m conntrack --ctstate DNAT --ctdir ORIGINAL");
    add(kChain, "-i " + bridge + " -m conntrack --ctstate DNAT --ctdir REPLY");
  }
  for (const auto& [replica, bridge] : passage.on_docker_bridges) {
    const std::string translated = bridge + " -m conntrack --ctstate DNAT --ctdir ";
    add(kChain, "-d " + replica.text() + " -o " + translated + "ORIGINAL");
    add(kChain, "-s " + replica.text() + " -i " + translated + "REPLY");
  }
  return out;
}

Status HostFirewall::fill(const std::vector<std::string>& rules) {
  std::string input = "*filter\n";
  for (const char* chain : {kChain, kInputChain}) input += std::string(":") + chain + " - [0:0]\n";
  for (const std::string& rule : rules) input += rule + "\n";
  input += "COMMIT\n";
  const auto filled = run_command({"iptables-restore", "-w", "5", "--noflush"}, input);
  if (!filled) return fail(filled.error());
  if (filled->status != 0)
    return fail("iptables: cannot create the chains " + std::string(kChain) + " and " +
                kInputChain + ": " + filled->errors);
  return {};
}

Status HostFirewall::hook_in(const std::vector<std::string>& lines) {
  const bool asks = jump_stands(lines, kInput, kInputChain, kFromBridges);
  if (has(lines, "-A " + jump(kInput, kInputChain)))  // an earlier version's, for all packets
    (void)succeeds("-D " + jump(kInput, kInputChain));
  // Never before DOCKER-USER where there is one: what people refuse there stays refused.
  const bool dockers = has(lines, std::string("-N ") + kDockers);
  const bool passes = dockers ? jump_stands_last(lines, kDockers, kChain) &&
                                    jump_stands(lines, kForward, kDockers) &&
                                    jump_stands_behind_dockers(lines)
                              : jump_stands(lines, kForward, kChain);
  if (!asks)
    return fail("iptables: cannot add a jump from INPUT to " + std::string(kInputChain) +
                ", so containers may not resolve names");
  if (passes) return {};
  return fail("iptables: cannot add a jump from FORWARD to " + std::string(kChain) +
              ": published ports may be closed");
}

Status HostFirewall::ensure(const Passage& passage) {
  if (!legacy_) {
    const auto version = iptables("-V");
    if (!version) return fail(version.error());
    if (version->status == kNoSuchProgram) return {};
    legacy_ = version->output.find("legacy") != std::string::npos;
  }
  auto lines = standing();
  if (!lines) return fail(lines.error());
  const std::vector<std::string> wanted = rules(passage);
  if (filled_ != wanted || of_chains(*lines) != shown_) {
    if (auto filled = fill(wanted); !filled) return filled;
    filled_ = wanted;
    lines = standing();
    if (!lines) return fail(lines.error());
    shown_ = of_chains(*lines);
    if (shown_.size() != wanted.size()) {
      filled_.clear();
      return fail("iptables: the chains " + std::string(kChain) + " and " + kInputChain +
                  " keep being changed by another program");
    }
  }
  if (auto hooked = hook_in(*lines); !hooked) return hooked;
  if (*legacy_) marked_ = legacy_mark();
  return {};
}

Status HostFirewall::remove() {
  const bool made = !filled_.empty();
  filled_.clear();
  shown_.clear();
  marked_.reset();
  const auto lines = standing();
  if (!lines) return made ? Status{fail(lines.error())} : Status{};
  for (const std::string chain : {kChain, kInputChain}) {
    if (!has(*lines, "-N " + chain)) continue;
    for (const std::string& line : *lines)
      if (line.starts_with("-A ") && line.ends_with(" -j " + chain))
        (void)succeeds("-D " + line.substr(3));
    (void)succeeds("-F " + chain);
    if (!succeeds("-X " + chain))
      return fail("iptables: the chain " + chain + " cannot be removed: something else uses it");
  }
  return {};
}

bool HostFirewall::changed() const {
  return !tells() && legacy_mark() != marked_;
}

}  // namespace kith
