// The `build` section of a service, as options of `docker build`.

#include <algorithm>
#include <filesystem>

#include "compose/parts.h"

namespace kith::compose {
namespace {

class BuildReader {
 public:
  BuildReader(const Field& from, const Surroundings& around, StackBuild& out)
      : from_(from), around_(around), out_(out) {}

  void read() {
    const bool map = from_.is(Node::Kind::kMap);
    if (map) check_keys();
    const Field context = map ? from_["context"] : from_;
    const std::string written = context.text_or(".");
    out_.context = is_remote(written) ? written : absolute(written, context);
    read_dockerfile();
    read_plain_options();
    read_arguments();
    read_contexts();
    read_secrets();
    read_limits();
  }

 private:
  void add(const char* flag, const std::string& value) {
    out_.options.push_back(std::string(flag) + "=" + value);
  }

  void check_keys() {
    from_.only({"additional_contexts",
                "args",
                "cache_from",
                "cache_to",
                "context",
                "dockerfile",
                "dockerfile_inline",
                "entitlements",
                "extra_hosts",
                "isolation",
                "labels",
                "network",
                "no_cache",
                "no_cache_filter",
                "platforms",
                "privileged",
                "provenance",
                "pull",
                "sbom",
                "secrets",
                "shm_size",
                "ssh",
                "tags",
                "target",
                "ulimits"});
  }

  void read_dockerfile() {
    const Field file = from_["dockerfile"];
    out_.dockerfile = from_["dockerfile_inline"].text_or("");
    const std::string name = file.text_or("");
    if (!out_.dockerfile.empty() && !name.empty())
      file.refuse("cannot be combined with dockerfile_inline; keep one of them");
    else if (!out_.dockerfile.empty())
      add("--file", "-");
    else if (!name.empty())
      add("--file", is_remote(out_.context)
                        ? name
                        : (std::filesystem::path(out_.context) / name).lexically_normal().string());
  }

  void read_plain_options() {
    for (const auto& [key, flag] : {std::pair("target", "--target"),
                                    {"network", "--network"},
                                    {"tags", "--tag"},
                                    {"cache_from", "--cache-from"},
                                    {"cache_to", "--cache-to"},
                                    {"no_cache_filter", "--no-cache-filter"},
                                    {"entitlements", "--allow"},
                                    {"provenance", "--provenance"},
                                    {"sbom", "--sbom"}})
      for (const std::string& value : from_[key].texts())
        if (!value.empty()) add(flag, value);
    if (from_["no_cache"].boolean().value_or(false)) add("--no-cache", "true");
    if (from_["pull"].boolean().value_or(false)) add("--pull", "true");
    if (from_["privileged"].boolean().value_or(false)) add("--allow", "security.insecure");
    for (const auto& [name, value] : from_["labels"].texts_by_name())
      add("--label", name + "=" + value);
    for (const auto& [name, address] : read_extra_hosts(from_["extra_hosts"]))
      add("--add-host", name + ":" + address);
    for (const auto& [id, path] : from_["ssh"].pairs())
      add("--ssh", path.value_or("").empty() ? id : id + "=" + absolute(*path, from_["ssh"]));
  }

  /// An argument without a value comes from the environment, or else keeps the Dockerfile's
  /// default.
  void read_arguments() {
    const Field arguments = from_["args"];
    for (const auto& [name, value] : arguments.pairs())
      if (const std::string* given = value ? &*value : variables_at(arguments).find(name))
        add("--build-arg", name + "=" + *given);
  }

  void read_contexts() {
    constexpr std::string_view kService = "service:";
    const Field contexts = from_["additional_contexts"];
    for (const auto& [name, value] : contexts.texts_by_name()) {
      if (value.starts_with(kService))
        out_.service_contexts[name] = value.substr(kService.size());
      else
        add("--build-context", name + "=" + (is_remote(value) ? value : absolute(value, contexts)));
    }
  }

  void read_secrets() {
    for (const Field& one : from_["secrets"].list()) {
      const bool map = one.is(Node::Kind::kMap);
      if (map) one.only({"source", "target", "uid", "gid", "mode"});
      for (const char* key : {"uid", "gid", "mode"})
        if (one[key].present()) one[key].warn("is ignored; set it in the Dockerfile's --mount");
      const std::string key = (map ? one["source"] : one).text_or("");
      const auto declared = around_.secrets.find(key);
      if (declared == around_.secrets.end())
        refuse_undeclared(one, key, "secrets", keys_of(around_.secrets));
      else
        add_secret(one, one["target"].text_or(key), declared->second.from);
    }
  }

  void add_secret(const Field& at, const std::string& id, const Field& secret) {
    const Field file = secret["file"];
    const Field variable = secret["environment"];
    if (file.present())
      return add("--secret", "id=" + id + ",src=" + absolute(file.text_or(""), file));
    if (!variable.present()) return at.refuse("a secret of a build needs `file` or `environment`");
    // Through the environment, so that it does not show in the list of processes.
    const std::string name = "KITH_BUILD_SECRET_" + std::to_string(out_.environment.size());
    const std::string* value = variables_at(variable).find(variable.text_or(""));
    out_.environment[name] = value == nullptr ? "" : *value;
    add("--secret", "id=" + id + ",env=" + name);
  }

  void read_limits() {
    if (const auto size = from_["shm_size"].size()) add("--shm-size", std::to_string(*size));
    for (const Json& limit : read_ulimits(from_["ulimits"]))
      add("--ulimit", limit["Name"].get<std::string>() + "=" + limit["Soft"].dump() + ":" +
                          limit["Hard"].dump());
  }

  const Field& from_;
  const Surroundings& around_;
  StackBuild& out_;
};

/// Appends `build` to `sorted`, after the builds that it uses as contexts.
void place_build(const StackBuild& build, const std::vector<StackBuild>& all, const Field& services,
                 std::set<std::string>& begun, std::vector<StackBuild>& sorted) {
  if (!begun.insert(build.service).second) return;
  StackBuild placed = build;
  const Field at = services[build.service]["build"]["additional_contexts"];
  for (const auto& [name, service] : build.service_contexts) {
    const auto base = std::ranges::find(all, service, &StackBuild::service);
    if (base == all.end())
      return at.refuse("service \"" + service + "\" has no `build`, or its profile is not active");
    place_build(*base, all, services, begun, sorted);
    if (std::ranges::find(sorted, service, &StackBuild::service) == sorted.end())
      return at.refuse("service \"" + service + "\" cannot be built before this one");
    placed.options.push_back("--build-context=" + name + "=docker-image://" + base->image);
  }
  sorted.push_back(std::move(placed));
}

}  // namespace

StackBuild read_build(const std::string& key, const Field& service, const Surroundings& around) {
  StackBuild out;
  out.service = key;
  out.at = where(service["build"]);
  out.image = image_of(key, service, around);
  BuildReader(service["build"], around, out).read();
  if (const std::string platform = service["platform"].text_or(""); !platform.empty())
    out.options.push_back("--platform=" + platform);
  const std::string policy = service["pull_policy"].text_or("");
  out.may_pull = !service["image"].text_or("").empty() && policy != "build" && policy != "never";
  out.always = policy == "build";
  out.uncached = service["build"]["no_cache"].boolean().value_or(false) ||
                 service["build"]["no_cache_filter"].present();
  return out;
}

void sort_builds(const Field& services, std::vector<StackBuild>& builds) {
  std::set<std::string> begun;
  std::vector<StackBuild> sorted;
  for (const StackBuild& build : builds) place_build(build, builds, services, begun, sorted);
  builds = std::move(sorted);
}

}  // namespace kith::compose
