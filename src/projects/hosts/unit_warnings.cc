#include "projects/hosts/unit_warnings.h"

#include <map>

namespace kith {
namespace {

UnitWarning warning_of(Caveat::Kind kind, const std::vector<Caveat>& all,
                       const std::string& floating) {
  std::vector<std::string> names;
  std::string shown;
  for (const Caveat& one : all) {
    names.push_back(one.name);
    shown += (shown.empty() ? ": " : ", ") + one.name;
    if (!one.detail.empty()) shown += " (" + one.detail + ")";
  }
  const auto warn = [&](const char* code, const char* title, const std::string& advice) {
    return UnitWarning{code, names, title + shown + ". " + advice};
  };
  switch (kind) {
    case Caveat::Kind::kPassing:
      return warn("not_recorded", "Containers of `--rm` or `compose run`, which do not fail over",
                  "To protect one, create it without `--rm`, or as a service of Compose");
    case Caveat::Kind::kSharedVolume:
      return warn("shared_volume", "Volumes on network shares, which are not copied",
                  "The standby mounts them from the same server");
    case Caveat::Kind::kHooks:
      return warn("compose_hooks", "Projects with Compose's hooks, which kith does not run",
                  "After a move, what a hook has changed outside volumes is missing until you run "
                  "`docker compose stop` and `docker compose up -d` there");
    case Caveat::Kind::kHostAddress:
      return warn("host_address", "Containers with this host's address, which does not follow them",
                  floating.empty() ? "To reach a protected container, use its name, or a floating "
                                     "address from --address IP"
                                   : "To reach a protected container, use " + floating);
    case Caveat::Kind::kNoRestartPolicy:
      return warn("no_restart_policy", "Running without a restart policy",
                  "A move or a failover starts these again, so a job that has not ended runs once "
                  "more. Leave out one that must not with --skip");
    case Caveat::Kind::kPartialImage:
      return warn(
          "partial_image", "Images that Docker cannot export",
          "Unless the standby can pull one without a login, its project is not protected until you "
          "have run that command here. If no registry has the image, build it again");
    case Caveat::Kind::kHostName:
      break;
  }
  return warn("host_name", "Containers with Docker's socket, whose host name changes in a move",
              "It is their ID, by which they can find themselves. If their data depends on it, set "
              "`hostname`");
}

}  // namespace

std::vector<UnitWarning> unit_warnings(const std::set<Caveat>& caveats,
                                       const std::string& floating) {
  std::map<Caveat::Kind, std::vector<Caveat>> by_kind;
  for (const Caveat& one : caveats) by_kind[one.kind].push_back(one);
  std::vector<UnitWarning> out;
  out.reserve(by_kind.size());
  for (const auto& [kind, all] : by_kind) out.push_back(warning_of(kind, all, floating));
  return out;
}

}  // namespace kith
