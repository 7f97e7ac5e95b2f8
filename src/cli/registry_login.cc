#include "cli/registry_login.h"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include "base/bytes.h"
#include "base/json.h"
#include "io/command.h"

namespace kith {
namespace {

constexpr const char* kDockerHub = "https://index.docker.io/v1/";

struct Login {
  std::string user;
  std::string password;
  std::string identity_token;
  std::string registry_token;
};

std::string config_path() {
  if (const char* folder = std::getenv("DOCKER_CONFIG"); folder != nullptr && *folder != '\0')
    return std::string(folder) + "/config.json";
  const char* home = std::getenv("HOME");
  return std::string(home == nullptr ? "" : home) + "/.docker/config.json";
}

/// Earlier clients wrote `https://registry.example/v1/`.
std::string registry_host(std::string key) {
  for (const std::string_view scheme : {"http://", "https://"})
    if (key.starts_with(scheme)) key.erase(0, scheme.size());
  return key.substr(0, key.find('/'));
}

Login login_in(const Json& entry) {
  Login out{text_of(member(entry, "username")), text_of(member(entry, "password")),
            text_of(member(entry, "identitytoken")), text_of(member(entry, "registrytoken"))};
  const auto pair = from_base64(text_of(member(entry, "auth")));
  if (!pair || pair->empty()) return out;
  const std::string_view text = as_text(*pair);
  const size_t colon = text.find(':');
  out.user = text.substr(0, colon);
  if (colon != text.npos) out.password = text.substr(colon + 1);
  while (out.password.ends_with('\0')) out.password.pop_back();
  return out;
}

Login login_in_file(const Json& config, const std::string& registry) {
  const Json* all = member(config, "auths");
  if (all == nullptr || !all->is_object()) return {};
  if (const auto exact = all->find(registry); exact != all->end()) return login_in(*exact);
  for (const auto& [key, entry] : all->items())
    if (registry_host(key) == registry) return login_in(entry);
  return {};
}

/// Docker's protocol: the registry on stdin; JSON on stdout, or words that say why there is none.
Result<Login> ask_helper(const std::string& helper, const std::string& registry) {
  const std::string program = "docker-credential-" + helper;
  const auto end = run_command({program, "get"}, registry);
  if (!end) return fail(end.error());
  if (end->status != 0 && end->output.find("credentials not found") != std::string::npos)
    return Login{};
  const auto said = parse_json(end->output);
  if (end->status != 0 || !said)
    return fail(program + " has no credentials for " + registry + ": " +
                (end->output.empty() ? end->errors : end->output) +
                "; fix it, or leave --with-registry-auth out");
  Login out{text_of(member(*said, "Username")), text_of(member(*said, "Secret")), {}, {}};
  if (out.user == "<token>") out = {{}, {}, std::move(out.password), {}};
  return out;
}

std::string as_header(const Login& login, const std::string& registry) {
  if (login.user.empty() && login.identity_token.empty() && login.registry_token.empty()) return {};
  Json out = {{"serveraddress", registry}};
  for (const auto& [key, value] :
       {std::pair("username", login.user), std::pair("password", login.password),
        std::pair("identitytoken", login.identity_token),
        std::pair("registrytoken", login.registry_token)})
    if (!value.empty()) out[key] = value;
  std::string text = to_base64(as_bytes(dump(out)));
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

}  // namespace

std::string registry_key(const std::string& image) {
  const std::string host = image.substr(0, image.find('/'));
  const bool named =
      host.size() != image.size() && (host.find_first_of(".:") != host.npos || host == "localhost");
  return !named || host == "docker.io" || host == "index.docker.io" ? kDockerHub : host;
}

Result<std::string> registry_login(const std::string& image) {
  const std::string path = config_path();
  std::ifstream file(path);
  if (!file) return std::string();
  std::stringstream text;
  text << file.rdbuf();
  const auto config = parse_json(text.str());
  if (!config)
    return fail(path + ": " + config.error().message + "; run `docker login` to rewrite it");
  const std::string registry = registry_key(image);
  std::string helper = text_of(member(*config, "credsStore"));
  if (const Json* helpers = member(*config, "credHelpers");
      helpers != nullptr && helpers->contains(registry))
    helper = text_of(&(*helpers)[registry]);
  const auto login =
      helper.empty() ? login_in_file(*config, registry) : ask_helper(helper, registry);
  if (!login) return fail(login.error());
  return as_header(*login, registry);
}

}  // namespace kith
