#include "engine/guard/group.h"

#include <dirent.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <vector>

#include "engine/guard/fence.h"

namespace kith {
namespace {

std::vector<std::string> folder_entries(const std::string& folder) {
  std::vector<std::string> out;
  DIR* all = opendir(folder.c_str());
  if (all == nullptr) return out;
  while (const dirent* entry = readdir(all))
    if (entry->d_name[0] != '.') out.emplace_back(entry->d_name);
  closedir(all);
  return out;
}

/// In clock ticks since the boot. A process that has ended comes last.
uint64_t start_time_of(pid_t pid) {
  constexpr int kFieldsAfterName = 19;
  std::string line;
  std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/stat"), line, '\0');
  std::istringstream fields(line.substr(line.rfind(')') + 1));
  for (int field = 0; field < kFieldsAfterName; ++field) fields >> line;
  uint64_t ticks = 0;
  return fields >> ticks ? ticks : UINT64_MAX;
}

struct GroupMember {
  std::string gate;
  std::vector<pid_t> processes = {};
  std::optional<Fence> fence = {};  ///< by its oldest process, which gets Docker's signals

  void kill_all() const {
    for (const pid_t pid : processes) kill(pid, SIGKILL);
    if (fence) fence->thaw();
  }
};

/// Those that have a process.
std::vector<GroupMember> members_of(const Guarded& group) {
  const std::string folder = group.gate.substr(0, group.gate.rfind('/')) + "/live/";
  std::map<std::string, GroupMember> all;
  for (const std::string& name : folder_entries(folder))
    if (const std::string id = name.substr(0, kGroup.size()); id.size() == kGroup.size())
      all[id] = {folder + id};
  for (const std::string& name : folder_entries("/proc")) {
    const auto pid = static_cast<pid_t>(std::strtol(name.c_str(), nullptr, 10));
    const std::string groups = pid > 0 ? control_groups_of(name.c_str()) : "";
    for (auto& [id, member] : all)
      if (groups.find(id) != std::string::npos) member.processes.push_back(pid);
  }
  std::vector<GroupMember> out;
  for (auto& [id, member] : all) {
    std::set<std::pair<uint64_t, pid_t>> by_age;
    for (const pid_t pid : member.processes) by_age.emplace(start_time_of(pid), pid);
    for (const auto& [started, pid] : by_age)
      if (!member.fence) member.fence = Fence::of(pid, id);
    if (!member.processes.empty()) out.push_back(std::move(member));
  }
  return out;
}

/// False if the gate is neither open nor shut.
bool set_gate(const std::string& gate, bool open) {
  const std::string shut = gate + kShutSuffix;
  const std::string& to = open ? gate : shut;
  return rename((open ? shut : gate).c_str(), to.c_str()) == 0 || access(to.c_str(), F_OK) == 0;
}

}  // namespace

bool group_runs(const Guarded& group) {
  return !members_of(group).empty();
}

bool end_group(const Guarded& group) {
  (void)unlink(group.gate.c_str());
  (void)unlink((group.gate + kShutSuffix).c_str());
  const std::vector<GroupMember> members = members_of(group);
  std::ranges::for_each(members, &GroupMember::kill_all);
  return members.empty();
}

bool freeze_group(const Guarded& group) {
  if (!group.freezes) return false;
  const bool gated = set_gate(group.gate, false);
  std::vector<GroupMember> members = members_of(group);
  // A group that is being stopped has no gate any more.
  const auto shuts_down = [](const GroupMember& one) {
    return one.fence && one.fence->expects_stop();
  };
  if (!gated && std::ranges::none_of(members, shuts_down)) return false;
  std::erase_if(members, [](const GroupMember& one) {
    return one.fence && one.fence->raised() && access(one.gate.c_str(), F_OK) != 0 &&
           !one.fence->killed() && one.fence->lets_stop();
  });
  // Each step for all before the next, since the later ones take time.
  const auto each = [&](auto step) {
    std::erase_if(members, [&](const GroupMember& one) {
      if (one.fence && step(one)) return false;
      one.kill_all();
      return true;
    });
  };
  each([](const GroupMember& one) { return !one.fence->killed() && one.fence->pause(); });
  each([](const GroupMember& one) { return one.fence->confine(); });
  each([](const GroupMember& one) {
    return access(one.gate.c_str(), F_OK) != 0 ||
           ((one.fence->drop_packets() || one.fence->filter_sockets(true)) &&
            set_gate(one.gate, false));
  });
  return true;
}

void expect_stops(const Guarded& one) {
  if (one.container != kGroup) {
    if (const auto fence = Fence::of(one.pid, one.container)) fence->expect_stop();
    return;
  }
  for (const GroupMember& member : members_of(one))
    if (member.fence) member.fence->expect_stop();
}

bool thaw_group(const Guarded& group) {
  if (!set_gate(group.gate, true)) return false;
  for (const GroupMember& one : members_of(group)) {
    if (!one.fence || !one.fence->raised()) continue;
    (void)set_gate(one.gate, true);
    if (one.fence->pass_packets() || one.fence->filter_sockets(false))
      one.fence->thaw();
    else
      one.kill_all();
  }
  return true;
}

}  // namespace kith
