#include "agent/config.h"

#include <sys/stat.h>

#include <fstream>
#include <set>
#include <sstream>

#include <doctest/doctest.h>

#include "../io/fixture.h"
#include "agent/host_address.h"

using namespace kith;

namespace {

constexpr const char* kKey = "key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";

std::string with(const std::string& more) {
  return "cluster: home\n" + std::string(kKey) + more;
}

std::string fault_of(const std::string& text) {
  const auto config = parse_config(text, "kith.yaml");
  return config ? std::string() : config.error().message;
}

/// `  group.key: value` lines of the reference, comments and blank lines left out, with the keys
/// that are only named in a comment as `# key: value`.
std::map<std::string, std::string> keys_of_reference() {
  std::ifstream in(KITH_REFERENCE_CONFIG);
  REQUIRE(in);
  std::map<std::string, std::string> keys;
  std::string line;
  std::string group;
  while (std::getline(in, line)) {
    size_t indent = line.find_first_not_of(' ');
    // `#name: value` is a key that need not be set; `# text` is for people.
    if (indent != std::string::npos && line.size() > indent + 1 && line[indent] == '#' &&
        line[indent + 1] != ' ')
      line.erase(indent, 1);
    if (line.starts_with("key_file:")) line = "key_file: ";
    if (indent == std::string::npos || line[indent] == '#') continue;
    const size_t colon = line.find(':');
    REQUIRE(colon != std::string::npos);
    const std::string key = line.substr(indent, colon - indent);
    const std::string value = colon + 2 <= line.size() ? line.substr(colon + 2) : "";
    if (indent == 0) group = value.empty() ? key + "." : "";
    if (indent == 0 && value.empty() && key != "key_file") continue;
    keys[indent == 0 ? key : group + key] = value;
  }
  return keys;
}

}  // namespace

TEST_CASE("config: the reference file names every key of the code, with its default") {
  const auto reference = keys_of_reference();
  std::set<std::string> known;
  for (const ConfigKey& key : config_keys()) {
    CAPTURE(key.path);
    known.insert(key.path);
    const auto at = reference.find(key.path);
    REQUIRE(at != reference.end());
    if (!key.fallback.empty()) CHECK(at->second == key.fallback);
  }
  for (const auto& [key, value] : reference) {
    CAPTURE(key);
    CHECK(known.contains(key));
  }
}

TEST_CASE("config: the reference file reads as the defaults") {
  std::ifstream in(KITH_REFERENCE_CONFIG);
  std::stringstream text;
  text << in.rdbuf();
  const auto config = parse_config(text.str(), "kith.yaml");
  REQUIRE(config);
  const Config fallback;
  CHECK(config->data_dir == fallback.data_dir);
  CHECK(config->gossip.port == fallback.gossip.port);
  CHECK(config->api.listen == fallback.api.listen);
  CHECK_FALSE(config->api.public_routes);
  CHECK(config->engine.docker_socket == fallback.engine.docker_socket);
  CHECK(config->node.weight == fallback.node.weight);
}

TEST_CASE("config: a fault names file, line, key, value and mend") {
  struct Row {
    const char* text;
    const char* says;
  };
  for (const Row& row : {
           Row{"gossip: {prot: 1}\n",
               "kith.yaml:3: gossip.prot: no such key; did you mean `gossip.port`?"},
           Row{"gosip: {port: 1}\n", "kith.yaml:3: gosip: no such key; did you mean `gossip`?"},
           Row{"gossip: {port: 70000}\n", "70000 is not a whole number from 1 to 65535"},
           Row{"gossip: {profile: fast}\n", "fast is not one of: lan, wan, edge"},
           Row{"gossip: 7117\n", "kith.yaml:3: gossip: 7117, but a group of keys is expected"},
           Row{"node: {weight: 0}\n", "0 is not a whole number from 1 to 1000, or `auto`"},
           Row{"node: {name: 'a b'}\n", "`a b` is not a valid name"},
           Row{"node: {address: nonsense}\n", "nonsense is neither `auto`"},
           Row{"join: 10.0.0.1\n", "10.0.0.1, but a list of hosts is expected"},
           Row{"join: ['10.0.0.1:0']\n", "`10.0.0.1:0` is not a host"},
           Row{"data_dir: var\n", "`var` is not an absolute path"},
           Row{"engine: {docker: tcp://x}\n", "tcp://x is neither `none`"},
           Row{"api: {listen: '80'}\n", "80 is neither `off`"},
           Row{"api: {names: nas.lan}\n", "nas.lan, but a list of names is expected"},
           Row{"api: {names: ['nas.lan:80']}\n", "`nas.lan:80` is not a host name"},
           Row{"cluster: twice\n", "kith.yaml:3: cluster: appears twice"},
           Row{"key_file: /nowhere/key\n", "/nowhere/key cannot be read"},
           Row{"log: {level: [}\n", "not YAML"},
           Row{"```\n", "remove the lines with ```"},
       }) {
    CAPTURE(row.text);
    const std::string fault = fault_of(with(row.text));
    CAPTURE(fault);
    CHECK(fault.find(row.says) != std::string::npos);
  }
}

TEST_CASE("config: a key of the wrong length says what it holds, and never shows it") {
  const std::string fault = fault_of("cluster: home\nkey: c2VjcmV0\n");
  CHECK(fault == "kith.yaml:2: key: holds 6 bytes, but 32 are expected; `kith init` makes a key");
}

TEST_CASE("config: cluster and key must be there") {
  const std::string fault = fault_of("data_dir: /tmp\n");
  CHECK(fault.find("cluster: missing") != std::string::npos);
  CHECK(fault.find("key: missing") != std::string::npos);
}

TEST_CASE("config: every fault is named, not the first alone") {
  const std::string fault = fault_of(with("a: 1\nb: 2\n"));
  CHECK(fault.find("kith.yaml:3: a:") != std::string::npos);
  CHECK(fault.find("kith.yaml:4: b:") != std::string::npos);
}

TEST_CASE("config: what `kith init` prints is sound") {
  std::array<uint8_t, 32> key{};
  key[0] = 7;
  const auto config = parse_config(initial_config("attic", key), "kith.yaml");
  REQUIRE(config);
  CHECK(config->cluster == "attic");
  CHECK(config->key == key);
}

TEST_CASE("config: only a file that sets api.listen opens the public routes") {
  const auto opens = [](const std::string& text) {
    return parse_config(text, "kith.yaml").value().api.public_routes;
  };
  CHECK_FALSE(opens(initial_config("home", {})));
  for (const char* more :
       {"", "api: {names: [nas.lan]}", "api:\n  listen:\n", "api: {listen: off}"})
    CHECK_FALSE_MESSAGE(opens(with(more)), more);
  for (const char* more : {"api: {listen: '0.0.0.0:7118'}", "api.listen: 127.0.0.1:7118",
                           "api:\n  names: [nas.lan]\napi.listen: 127.0.0.1:7118"})
    CHECK_MESSAGE(opens(with(more)), more);
}

TEST_CASE("config: a key that other users can read is reported wherever it stands, until fixed") {
  const test::TempDir dir;
  const std::string file = dir.path("kith.yaml");
  const std::string key_file = dir.path("key");
  const std::string key = "B" + std::string(42, 'A') + "=";
  std::ofstream(key_file) << key << "\n";
  const std::pair<std::string, std::string> rows[] = {
      {"cluster: home\nkey: " + key, file},
      {"key: " + key + "\ncluster: home", file},
      {"  cluster: home\n  key: " + key, file},
      {"cluster: home\n'key' : " + key, file},
      {R"({"cluster": "home", "key": ")" + key + R"("})", file},
      {"cluster: home\nkey_file: " + key_file, key_file},
      {"cluster: home\nkey:\nkey_file: " + key_file, key_file},
  };
  for (const auto& row : rows)
    for (const mode_t mode : {0644U, 0640U, 0604U}) {
      CAPTURE(row.first);
      CAPTURE(mode);
      std::ofstream(file) << row.first;
      for (const std::string& path : {file, key_file}) REQUIRE(chmod(path.c_str(), mode) == 0);
      const Config config = load_config(file).value();
      CHECK(key_warning(config).value_or("").ends_with("run `chmod 600 " + row.second + "`"));
      REQUIRE(chmod(row.second.c_str(), 0600) == 0);
      CHECK_FALSE(key_warning(config));
      CHECK_FALSE(key_warning(load_config(file).value()));
    }
}

TEST_CASE("config: hosts with and without a port, IPv6 in brackets") {
  CHECK(parse_host_port("nas.lan", 7117) == Endpoint{"nas.lan", 7117});
  CHECK(parse_host_port("10.0.0.1:9", 7117) == Endpoint{"10.0.0.1", 9});
  CHECK(parse_host_port("[fd00::1]:9", 7117) == Endpoint{"fd00::1", 9});
  CHECK(parse_host_port("fd00::1", 7117) == Endpoint{"fd00::1", 7117});
  for (const char* bad : {"", ":9", "a:", "a:b", "a:70000", "[fd00::1", "a b"})
    CHECK_FALSE(parse_host_port(bad, 7117));
}

TEST_CASE("address: a network contains what shares its prefix") {
  const auto network = parse_network("10.1.2.0/23");
  REQUIRE(network);
  CHECK(network->contains("10.1.3.9"));
  CHECK_FALSE(network->contains("10.1.4.1"));
  CHECK_FALSE(network->contains("fd00::1"));
  CHECK_FALSE(parse_network("10.1.2.0"));
  CHECK_FALSE(parse_network("10.1.2.0/33"));
}

TEST_CASE(
    "address: a host without one starts with its last, unless the configuration has changed") {
  CHECK(starting_address("192.0.2.77", {}, "192.0.2.77").value() == "192.0.2.77");
  CHECK(starting_address("240.0.0.0/8", {}, "240.0.0.7").value() == "240.0.0.7");
  CHECK(starting_address("127.0.0.0/8", {}, "127.0.0.9").value() == "127.0.0.1");
  for (const char* last : {"192.0.2.78", "", "damaged"}) {
    CHECK_FALSE(starting_address("192.0.2.77", {}, last));
    CHECK_FALSE(starting_address("240.0.0.0/8", {}, last));
  }
}

TEST_CASE("address: one that is not on this host is refused with those that are") {
  const auto chosen = choose_address("192.0.2.77");
  REQUIRE_FALSE(chosen);
  CHECK(chosen.error().message.find("192.0.2.77 is not on this host; it has") != std::string::npos);
  CHECK(choose_address("127.0.0.1") == std::string("127.0.0.1"));
  CHECK(choose_address("127.0.0.0/8") == std::string("127.0.0.1"));
  const auto none = choose_address("240.0.0.0/8");
  REQUIRE_FALSE(none);
  CHECK(none.error().message.find("no address of this host is in 240.0.0.0/8") !=
        std::string::npos);
  const auto chosen_of_all = choose_address("auto", {"10.0.0.1:7117", "nas"});
  CHECK((!chosen_of_all || chosen_of_all->find(':') == std::string::npos));
}

TEST_CASE("config: a tab or a no-break space is named as such") {
  for (const auto& [more, words] : std::vector<std::pair<std::string, std::string>>{
           {"node:\n\tname: pi\n", "kith.yaml:4: line 4 is indented with a tab"},
           {"node:\n  name: pi\n \tweight: 1\n", "kith.yaml:5: line 5 is indented with a tab"},
           {"node:\n\xC2\xA0\xC2\xA0name: pi\n",
            "kith.yaml:4: line 4 has a no-break space (U+00A0)"},
           {"data_dir:\xC2\xA0/srv\n", "kith.yaml:3: line 3 has a no-break space (U+00A0)"},
           {"log: {level: info\xC2\xA0}\n", "kith.yaml:3: line 3 has a no-break space (U+00A0)"}})
    CHECK_MESSAGE(fault_of(with(more)).starts_with(words), fault_of(with(more)));
  // kith 0.1.0 started with this, so only `--check` refuses it.
  const auto config = parse_config(with("data_dir: /srv\xC2\xA0\n# a\xC2\xA0note\n"), "kith.yaml");
  REQUIRE(config);
  REQUIRE(config->mistakes.size() == 1);
  CHECK(config->mistakes[0].starts_with("kith.yaml:3: line 3 has a no-break space"));
}

TEST_CASE("config: a CR by itself ends a line") {
  const auto with_cr = [](const std::string& more) {
    std::string text = "# a note\n" + with(more);
    std::ranges::replace(text, '\n', '\r');
    return text;
  };
  const auto config = parse_config(with_cr("node:\n  name: pi\n"), "kith.yaml");
  REQUIRE(config);
  CHECK(config->node.name == "pi");
  CHECK(fault_of(with_cr("node:\n\tname: pi\n")).starts_with("kith.yaml:5: line 5 is indented"));
  CHECK(fault_of(with("node:\r\n\tname: pi\r\n")).starts_with("kith.yaml:4: line 4 is indented"));
}

TEST_CASE("config: node.advertise is an address or a name, without a port") {
  for (const std::string good : {"203.0.113.7", "2001:db8::7", "home.example.org", "none"})
    CHECK(parse_config(with("node: {advertise: \"" + good + "\"}\n"), "")->node.advertise == good);
  CHECK(parse_config(with("node: {advertise: auto}\n"), "")->node.advertise.empty());
  for (const std::string bad : {"203.0.113.7:7117", "203.0.113", "https://home.example.org", "a b"})
    CHECK(fault_of(with("node: {advertise: \"" + bad + "\"}\n"))
              .starts_with("kith.yaml:3: node.advertise: `" + bad + "` is neither"));
}

TEST_CASE("config: the default WireGuard port gives way to the ports of an older file") {
  CHECK(parse_config(with("overlay: {port: 7121}\n"), "")->overlay.wireguard_port == 7123);
  CHECK(fault_of(with("overlay: {wireguard_port: 7119}\n")).find("choose another port") !=
        std::string::npos);
}
