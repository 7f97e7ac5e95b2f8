#include "cli/import/kept_volumes.h"

namespace kith::swarm {
namespace {

constexpr const char* kKeeperImage = "kith-kept";

Status create_keeper(const AgentClient& kith, const KeptVolumes& kept) {
  const std::string node = "&kith-node=" + kept.host_id;
  Json body = {{"Image", kKeeperImage},
               {"Cmd", Json::array({"/none"})},
               {"HostConfig", {{"NetworkMode", "none"}}}};
  for (const std::string& volume : kept.volumes)
    body["HostConfig"]["Mounts"].push_back({{"Type", "volume"},
                                            {"Source", volume},
                                            {"Target", "/" + volume},
                                            {"ReadOnly", true},
                                            {"VolumeOptions", {{"NoCopy", true}}}});
  const auto create = [&] {
    return kith.ask("POST", "/containers/create?name=" + kept.container + node, dump(body));
  };
  auto made = create();
  if (!made && made.error().code == ErrorCode::kNotFound) {
    if (Status image = make_empty_image(kith, kKeeperImage, node); !image) return image;
    made = create();
  }
  return made ? Status{} : fail(made.error());
}

}  // namespace

Status make_empty_image(const AgentClient& docker, const std::string& name,
                        const std::string& query) {
  constexpr size_t kEmptyTar = 1024;
  const auto made = docker.ask("POST", "/images/create?fromSrc=-&repo=" + name + query,
                               std::string(kEmptyTar, '\0'));
  return made ? Status{} : fail(made.error());
}

Status keep_anonymous_volumes(const AgentClient& kith, const std::vector<KeptVolumes>& all) {
  for (const KeptVolumes& kept : all)
    if (const Status made = create_keeper(kith, kept); !made)
      return fail("container " + kept.container +
                  ", which is to keep anonymous volumes: " + made.error().message);
  return {};
}

}  // namespace kith::swarm
