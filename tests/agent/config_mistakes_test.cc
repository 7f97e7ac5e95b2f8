#include <doctest/doctest.h>

#include "agent/config.h"
#include "agent/host_address.h"
#include "setup/invitation.h"

namespace kith::config_mistakes_test {

const std::string kSecret = "BwAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// It must parse: released agents start with every file here.
Config read(const std::string& more) {
  const auto config = parse_config("cluster: home\nkey: " + kSecret + "\n" + more + "\n", "k.yaml");
  REQUIRE_MESSAGE(config, config.error().message);
  return *config;
}

TEST_CASE(
    "config: an impossible value is named with its line and fix, and does not stop the agent") {
  for (const auto& [text, says] : std::vector<std::pair<std::string, std::string>>{
           {"join: [root@nas]", "3: join: `root@nas` has a user name; write only nas"},
           {"join:\n- nas\n- 10.77.0.256", "5: join: `10.77.0.256` is not an IPv4 address"},
           {"join: [10.0.1]", "3: join: `10.0.1` is not an IPv4 address"},
           {"join: [192.168.001.010]", "3: join: `192.168.001.010` is not an IPv4 address"},
           {"join: [10.0.0.1-3]", "3: join: `10.0.0.1-3` is not an IPv4 address"},
           {"join: [10.0.0.1;10.0.0.2]", "3: join: `10.0.0.1;10.0.0.2` is more than one host"},
           {"join: [\xE2\x80\x9Cnas\xE2\x80\x9D]",
            "3: join: `\xE2\x80\x9Cnas\xE2\x80\x9D` has a char"},
           {"join: [0.0.0.0]", "3: join: `0.0.0.0` is not the address of one host"},
           {"join: ['fe80::1%eth0']", "3: join: `fe80::1%eth0` is a link-local address"},
           {"join: ['fd00:::1']", "3: join: `fd00:::1` is not an IPv6 address"},
           {"join: [nas..lan]", "3: join: `nas..lan` is neither an address nor a host name"},
           {"join: ['*.lan']", "3: join: `*.lan` is neither an address nor a host name"},
           {"node: {advertise: 127.0.0.1}", "3: node.advertise: `127.0.0.1` is reached only from"},
           {"gossip: {port: 7119}", "3: gossip.port: 7119 is already the UDP port of VXLAN"},
           {"overlay: {port: 7117}", "3: overlay.port: 7117 is already the UDP port of gossip"},
           {"gossip: {port: 7122}", "3: gossip.port: 7122 is already the UDP port of encrypted"},
           {"overlay: {port: 7118}", "3: overlay.port: 7118 is already the UDP port of the cont"},
           {"volumes: {port: 7117}", "3: volumes.port: 7117 is already the TCP port of gossip"},
           {"volumes: {port: 7118}", "3: volumes.port: 7118 is already the TCP port of the dash"},
           {"api: {listen: '0.0.0.0:7117'}",
            "3: api.listen: 7117 is already the TCP port of gossip"},
           {"api: {socket: /run/docker.sock}", "3: api.socket: /run/docker.sock is Docker's own"},
           {"api: {socket: /run/kith/}", "3: api.socket: /run/kith/ is a folder"},
           {"overlay: {pool: 224.0.0.0/8}", "3: overlay.pool: 224.0.0.0/8 overlaps 224.0.0.0/4"},
           {"gossip: {direct_timeout_min_ms: 600}",
            "3: gossip.direct_timeout_min_ms: the minimum of 600 ms is above the maximum of 500"},
           {"---\njoin: [nas]", "3: this line ends the YAML document"}}) {
    CAPTURE(text);
    const Config config = read(text);
    REQUIRE(config.mistakes.size() == 1);
    CHECK_MESSAGE(config.mistakes[0].starts_with("k.yaml:" + says), config.mistakes[0]);
  }
}

TEST_CASE("config: unusual values that work are no mistakes") {
  for (const std::string text :
       {"", "join: [nas, nas.lan., my_nas.lan:7200, 1nas, 127.0.0.2, 'fd00::1', '[fd00::1]:7200']",
        "gossip: {port: 7118}", "api: {listen: '127.0.0.1:7117'}", "volumes: {port: 7119}",
        "api: {listen: '0.0.0.0:7118'}", "overlay: {port: 7121}", "node: {advertise: none}",
        "gossip: {port: 7119}\nengine: {docker: none}",
        "gossip: {profile: wan, direct_timeout_min_ms: 600}", "...\n# the end"}) {
    CAPTURE(text);
    CHECK(read(text).mistakes.empty());
  }
}

TEST_CASE("config: the settings are kept as they were read, without the key") {
  Config config = read("join:\n- nas\n- pi\nnode: {labels: {disk: ssd}}");
  CHECK(config.settings["join"] == "[nas, pi]");
  CHECK(config.settings["node.labels"] == "{disk: ssd}");
  CHECK(config.settings["key"].starts_with("(hidden; its ID is "));
}

TEST_CASE("config: discovery is on unless the file or the invitation turns it off") {
  CHECK(read("").discovery);
  for (const std::string off : {"off", "false", "No"})
    CHECK_FALSE(read("discovery: " + off).discovery);
  const auto invited =
      setup::read_invitation(setup::write_invitation(read("join: [a]\ndiscovery: off")));
  CHECK_FALSE(std::get<Config>(invited.value()).discovery);
  // An older installer would refuse the key.
  CHECK(setup::config_text(read("")).find("discovery") == std::string::npos);
}

TEST_CASE("address: announcements go to private subnets, and to no container bridge or tunnel") {
  const std::vector<HostAddress> all = {{"lo", "127.0.0.1", 8, false, 0},
                                        {"eth0", "192.168.1.20", 23, true, 2},
                                        {"wlan0", "192.168.1.21", 23, true, 3},
                                        {"br-lan", "10.1.0.1", 16, true, 4},
                                        {"eth0", "fd00::20", 64, true, 2},
                                        {"eth1", "203.0.113.7", 24, true, 5},
                                        {"eth2", "10.2.0.2", 32, true, 6},
                                        {"wg0", "10.3.0.1", 24, false, 0},
                                        {"docker0", "172.17.0.1", 16, true, 0},
                                        {"br-0123456789ab", "172.18.0.1", 16, true, 0},
                                        {"kbr0123456789", "10.192.1.1", 24, true, 0}};
  const auto broadcasts = [&](const std::string& own) {
    std::string text;
    for (const LanSegment& lan : lan_segments(all, own)) text += lan.broadcast + " ";
    return text;
  };
  CHECK(broadcasts("192.168.1.20") == "192.168.1.255 10.1.255.255 ");
  CHECK(broadcasts("fd00::20") == "ff02::1 192.168.1.255 10.1.255.255 ");
  CHECK(broadcasts("127.0.0.1").empty());
  CHECK(broadcasts("192.168.1.99").empty());
}

}  // namespace kith::config_mistakes_test
