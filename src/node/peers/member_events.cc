#include "node/peers/member_events.h"

#include <utility>

namespace kith {

std::string member_name(const Context& ctx, const NodeId& node) {
  if (node == ctx.self()) return ctx.setup.name;
  const Member* member = ctx.members.find(node);
  return member == nullptr ? ctx.catalog.name_of(node) : member->name;
}

void note_member_event(const Context& ctx, const MemberEvent& event, Now now) {
  const std::string name = member_name(ctx, event.node);
  const std::string by = event.by.none() ? std::string() : ctx.catalog.name_of(event.by);
  const auto say = [&](const char* action, const std::string& text) {
    std::map<std::string, std::string> attributes;
    if (!by.empty()) attributes["by"] = by;
    if (const NodeInfo* info = ctx.catalog.info(event.node);
        info != nullptr && info->shuts_down &&
        (event.kind == MemberEventKind::kSuspect || event.kind == MemberEventKind::kDead))
      attributes["shut_down"] = "true";
    ctx.events.note("node", action, event.node.docker_id(), name, text, now, std::move(attributes));
  };
  switch (event.kind) {
    case MemberEventKind::kJoined:
    case MemberEventKind::kReturned: {
      const bool joined = event.kind == MemberEventKind::kJoined;
      say(joined ? "join" : "return", "node " + name + (joined ? " joined" : " is back"));
      break;
    }
    case MemberEventKind::kRestarted:
      say("restart", "the agent of node " + name + " restarted");
      break;
    case MemberEventKind::kSuspect:
      say("suspect", "node " + name + " is suspect" + (by.empty() ? "" : ", reported by " + by));
      break;
    case MemberEventKind::kRefuted:
      say("alive", "node " + name + " is no longer suspect");
      break;
    case MemberEventKind::kDead:
      say("dead", "node " + name + " is dead" + (by.empty() ? "" : ", reported by " + by));
      break;
    case MemberEventKind::kLeft:
      say("left", "node " + name + " has left");
      break;
    case MemberEventKind::kRenamed:
      say("renamed", "node " + event.node.docker_id() + " is named " + name + " now");
      break;
    case MemberEventKind::kMoved:
      say("moved", "node " + name + " has another address now");
      break;
    case MemberEventKind::kNameClash:
      say("name clash", "two nodes are named " + name + ": " + event.node.docker_id() + " and " +
                            event.by.docker_id() + "; change node.name on one of them");
      break;
    case MemberEventKind::kIdentityClash:
      if (event.node == ctx.self() && event.by.none()) break;  // IdentityCheck names the copy
      say("identity clash", "two agents run with the identity of " + name +
                                ": one data_dir was copied or restored beside the other");
      break;
    case MemberEventKind::kEpochRaised:
      break;
    case MemberEventKind::kIsolated:
      say("isolated",
          "most hosts became unreachable at once: this host may be cut off from the network");
      break;
    case MemberEventKind::kReunited:
      say("reunited", "most hosts are reachable again");
      break;
  }
}

}  // namespace kith
