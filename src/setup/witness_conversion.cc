#include "setup/witness_conversion.h"

#include <algorithm>
#include <vector>

#include "agent/identity_file.h"
#include "base/json.h"
#include "base/listed.h"
#include "cli/client.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "setup/file_changes.h"
#include "setup/joining.h"
#include "state/witness_doc.h"

namespace kith::setup {
namespace {

bool is_other_member(const Json& node) {
  return field(node, {"self"}) != true && field(node, {"witness"}) != true &&
         text_at(node, "state") != "left";
}

/// Whether it is the relay of two other hosts.
bool relays(const Json& nodes) {
  const auto self = std::find_if(nodes.begin(), nodes.end(),
                                 [](const Json& node) { return field(node, {"self"}) == true; });
  return self != nodes.end() && field(*self, {"relays"}) == true;
}

/// With receivers, and without a heartbeat whose silence would tell.
bool alone_reports_the_loss_of_two(const AgentClient& agent, const Json& nodes) {
  const Json receivers = ask_list(agent, "/kith/v1/alerts").value_or(Json());
  return std::count_if(nodes.begin(), nodes.end(), is_other_member) <= 2 && !receivers.empty() &&
         std::none_of(receivers.begin(), receivers.end(),
                      [](const Json& one) { return text_at(one, "format") == "heartbeat"; });
}

}  // namespace

std::string why_stay_member(const Config& config, bool asked) {
  const AgentClient agent(config.api.socket);
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return nodes.error().message;
  std::vector<std::string> down;
  std::vector<std::string> older;
  size_t others = 0;
  for (const Json& node : *nodes) {
    if (!is_other_member(node)) continue;
    ++others;
    const std::string state = text_at(node, "state");
    if (state == "dead" || state == "suspect")
      down.push_back(text_at(node, "name"));
    else if (std::ranges::count(strings_in(field(node, {"features"})), kWitnessFeature) == 0)
      older.push_back(text_at(node, "name"));
  }
  if (others == 0) return "the cluster has no other host";
  if (!down.empty()) return "it does not reach " + listed(down);
  if (!older.empty()) return "you have yet to upgrade " + listed(older);
  if (asked) return {};
  if (relays(*nodes)) return "it relays between hosts behind NAT, which a witness cannot do";
  if (alone_reports_the_loss_of_two(agent, *nodes))
    return "only it could send an alert if both other hosts fail, which a witness cannot do. A "
           "heartbeat would tell you instead: see `kith alerts add --help`";
  return {};
}

Status give_up_membership(const Config& config, const InitSystem& init) {
  const AgentClient agent(config.api.socket);
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  const ClusterKey token = ClusterKey::generate();
  Config shared;
  shared.cluster = config.cluster;
  shared.key = token.secret;
  shared.witness = true;
  for (const char* key : {"outside_address", "address"})
    for (const Json& node : *nodes)
      if (const std::string address = text_at(node, key);
          is_other_member(node) && !address.empty() &&
          std::ranges::count(shared.join, address) == 0)
        shared.join.push_back(address);
  const auto before = copier::read_file(kConfigPath);
  const auto after = before ? rejoined_config(*before, shared, false) : before;
  if (!after) return fail(after.error());
  if (const auto awaited = agent.ask("POST", "/kith/v1/invitations",
                                     dump({{"token", token.base64()}, {"successor", true}}));
      !awaited)
    return fail(awaited.error());

  FileChanges files;
  if (Status written = files.write(kConfigPath, *after, 0600); !written) return written;
  if (Status removed = files.remove(kEarlierConfig); !removed) return removed;
  files.keep();
  (void)agent.ask("POST", "/kith/v1/leave?clean=1&force=1");  // removes its tunnels
  if (Status stopped = init.stop_and_disable(); !stopped) return stopped;
  init.stop_wireguard();
  if (Status emptied = empty_data_dir(config.data_dir); !emptied) return emptied;
  print(
      "This host becomes a witness, which only votes. Its cluster key and its database are erased, "
      "and the other hosts ban its earlier identity and rotate the key.\n"
      "It no longer sends alerts, relays, shows the dashboard or answers commands.\n"
      "The cluster's secrets were on this disk, and erased files can be recovered. If others can "
      "get at it or its backups, replace those secrets.\n"
      "For up to two minutes no failover is possible. `kith status` on another host shows that.\n");
  if (config.settings.contains("key_file"))
    print("Delete " + config.settings.at("key_file") + ", which has the earlier key.\n");
  return {};
}

}  // namespace kith::setup
