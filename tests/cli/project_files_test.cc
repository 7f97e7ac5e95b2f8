// Whether a deploy may publish this host's project files.

#include "cli/projects/project_files.h"

#include "base/bytes.h"
#include "scripted_agent.h"

namespace kith::project_files_test {

FileBundle bundle_with(std::string_view text) {
  const std::string path = "/srv/blog/nginx.conf";
  const ProjectFile file{
      .kind = ProjectFile::Kind::kFile, .mode = 0644, .content = to_base64(as_bytes(text))};
  return {.project = "blog", .version = 1, .mounted = {path}, .files = {{path, file}}};
}

TEST_CASE("project files: an edit that the primary publishes during a deploy is not outdated") {
  const auto refusals = [](std::string_view latest) {
    test::ScriptedAgent agent;
    agent.answers["/kith/v1/projects/files"] = {
        {"bundle", Json::parse(to_json(bundle_with(latest)))}};
    agent.answers["/kith/v1/projects/files/check"] = Json::parse(to_json(FileCheck{}));
    const ProjectFiles files{
        .mounted = {}, .bundle = bundle_with("edited"), .published = bundle_with("before")};
    return agent.serve([&](const std::string& socket) {
      return check_project_files(AgentClient(socket), files, {}, false);
    });
  };
  CHECK(refusals("edited").empty());
  const std::vector<std::string> outdated = refusals("before");
  REQUIRE(outdated.size() == 1);
  CHECK(outdated.front().starts_with("/srv/blog/nginx.conf is outdated on this host"));
}

}  // namespace kith::project_files_test
