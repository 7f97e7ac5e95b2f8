#include "overlay/wireguard/mesh_firewall.h"

#include <string>
#include <vector>

#include "io/command.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

Result<CommandEnd> mesh_rule(const char* action, const std::string& chain) {
  std::vector<std::string> words = {"iptables", "-w", "5", action, chain, "-i", kMeshDevice};
  if (chain == "FORWARD") words.insert(words.end(), {"-o", kMeshDevice});
  words.insert(words.end(), {"-j", "ACCEPT"});
  return run_command(words);
}

}  // namespace

Status open_mesh_firewall() {
  for (const char* chain : {"INPUT", "FORWARD"}) {
    const auto there = mesh_rule("-C", chain);
    if (!there) return fail(there.error());
    if (there->status == 0 || there->status == kNoSuchProgram) continue;
    const auto added = mesh_rule("-I", chain);
    if (!added) return fail(added.error());
    if (added->status != 0) return fail(std::string("iptables -I ") + chain + ": " + added->errors);
  }
  return {};
}

void close_mesh_firewall() {
  for (const char* chain : {"INPUT", "FORWARD"}) (void)mesh_rule("-D", chain);
}

}  // namespace kith
