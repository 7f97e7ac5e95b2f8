#include "io/leader_bypass.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "base/hash.h"
#include "base/json.h"
#include "io/network_store.h"

namespace kith {
namespace {

/// The last before Swarm's cluster volumes.
constexpr std::string_view kLocalVolumesApi = "1.41";
constexpr std::string_view kNetworkPath = "/networks/";
constexpr size_t kFullNetworkId = 64;

/// Such as `/v1.45`, or empty.
std::string version_prefix_of(const std::string& target) {
  return target.starts_with("/v1.") ? target.substr(0, target.find('/', 1)) : "";
}

bool is_about_volumes(std::string_view method, std::string_view path) {
  return (method == "GET" || method == "DELETE") &&
         (path.substr(0, path.find('?')) == "/volumes" || path.starts_with("/volumes/"));
}

std::string text_in_answer(const std::string& answer, const char* key) {
  return text_at(parse_sorted(answer), key);
}

/// Its fields differ by version.
std::string info_note(const std::string& version) {
  return version.empty() ? "info" : "info-" + version.substr(1);
}

/// Differs each time that the file is made. Empty if there is none.
std::string file_stamp(const std::string& path) {
  struct stat status {};
  if (stat(path.c_str(), &status) != 0) return {};
  return std::to_string(status.st_ino) + "-" + std::to_string(status.st_mtim.tv_sec) + "." +
         std::to_string(status.st_mtim.tv_nsec);
}

/// In Docker's order: by ID, by name, by the start of an ID.
Json networks_called(const Json& all, const std::string& key) {
  for (const int rule : {0, 1, 2}) {
    Json found = Json::array();
    for (const Json& one : all)
      if (const std::string text = text_at(one, rule == 1 ? "Name" : "Id");
          rule == 2 ? text.starts_with(key) : text == key)
        found.push_back(one);
    if (!found.empty()) return found;
  }
  return Json::array();
}

}  // namespace

DockerNotes::DockerNotes(const std::string& socket, const std::string& run)
    : folder_(run + "/kith/docker-" + std::to_string(stable_hash(socket))),
      pid_file_(run + "/docker.pid"),
      control_socket_(run + "/docker/swarm/control.sock") {}

void DockerNotes::enable() const {
  // Without the folder, requests go to Docker as they are.
  (void)mkdir(std::filesystem::path(folder_).parent_path().c_str(), 0755);
  (void)mkdir(folder_.c_str(), 0700);
}

bool DockerNotes::enabled() const {
  return access(folder_.c_str(), R_OK) == 0;
}

bool DockerNotes::of_manager() const {
  return access(control_socket_.c_str(), F_OK) == 0;
}

void DockerNotes::write(const std::string& name, const std::string& answer) const {
  const std::string stamp = file_stamp(pid_file_);
  if (stamp.empty()) return;
  const std::string draft = folder_ + "/draft-" + std::to_string(gettid());
  std::ofstream file(draft);
  file << stamp << '\n' << answer;
  file.close();
  if (!file || rename(draft.c_str(), (folder_ + "/" + name).c_str()) != 0)
    (void)unlink(draft.c_str());
}

std::string DockerNotes::read(const std::string& name) const {
  std::ifstream file(folder_ + "/" + name);
  std::string stamp;
  if (!std::getline(file, stamp) || stamp != file_stamp(pid_file_)) return {};
  std::ostringstream answer;
  answer << file.rdbuf();
  return answer.str();
}

std::string DockerNotes::local_target(std::string_view method, const std::string& target) const {
  const std::string version = version_prefix_of(target);
  const std::string path = target.substr(version.size());
  const std::string local = "/v" + std::string(kLocalVolumesApi);
  // Every version that has existed since 1.10 has two digits.
  if (!is_about_volumes(method, path) || (!version.empty() && version <= local) || !of_manager())
    return target;
  const std::string oldest = text_in_answer(read("version"), "MinAPIVersion");
  return !oldest.empty() && oldest <= kLocalVolumesApi ? local + path : target;
}

std::optional<LeaderBypass::Kind> LeaderBypass::kind_of(const HttpRequest& request) {
  const std::string path = request.target.substr(version_prefix_of(request.target).size());
  if (is_about_volumes(request.method, path)) return Kind::kVolume;
  if (request.method != "GET") return std::nullopt;
  if (path == "/version") return Kind::kVersion;
  if (path == "/info") return Kind::kInfo;
  if (path == "/networks" || path == "/networks?filters=") return Kind::kNetworks;
  if (!path.starts_with(kNetworkPath)) return std::nullopt;
  const std::string key = path.substr(kNetworkPath.size());
  // Docker answers by itself for the full ID of a network that it has.
  const bool is_id =
      key.size() == kFullNetworkId && key.find_first_not_of("0123456789abcdef") == key.npos;
  if (key.empty() || is_id || key.find_first_of("/?%") != key.npos) return std::nullopt;
  return Kind::kNetwork;
}

std::unique_ptr<LeaderBypass> LeaderBypass::open(Loop& loop, const std::string& socket,
                                                 HttpRequest& request, const std::string& run) {
  const auto kind = kind_of(request);
  if (!kind) return nullptr;
  DockerNotes notes(socket, run);
  if (!notes.enabled()) return nullptr;
  request.target = notes.local_target(request.method, request.target);
  return std::unique_ptr<LeaderBypass>(
      new LeaderBypass(loop, socket, std::move(notes), *kind, request.target));
}

LeaderBypass::LeaderBypass(Loop& loop, const std::string& socket, DockerNotes notes, Kind kind,
                           const std::string& target)
    : client_(loop, StreamAddress::local(socket)),
      notes_(std::move(notes)),
      kind_(kind),
      version_(version_prefix_of(target)),
      path_(target.substr(version_.size())),
      timer_(loop, [this] { step_in(); }) {}

void LeaderBypass::start(Answer instead) {
  instead_ = std::move(instead);
  if (kind_ != Kind::kVersion && kind_ != Kind::kVolume && notes_.of_manager())
    timer_.start(kind_ == Kind::kInfo ? kInfoPatience : kNetworkPatience);
}

void LeaderBypass::answered(HttpResponse& response) const {
  // Where no older version is accepted. Docker asks the leader only about a volume that it lacks.
  if (kind_ == Kind::kVolume && path_.starts_with("/volumes/") && response.status >= 500 &&
      text_in_answer(response.body, "message").starts_with("rpc error: ") && notes_.of_manager())
    response = {404, {}, dump({{"message", "no such volume"}})};
  if (response.status != 200) return;
  if (kind_ == Kind::kVersion) notes_.write("version", response.body);
  if (kind_ == Kind::kNetworks && notes_.of_manager()) notes_.write("networks", response.body);
  if (kind_ != Kind::kInfo) return;
  notes_.write(info_note(version_), response.body);
  notes_.write("root", text_in_answer(response.body, "DockerRootDir"));
}

void LeaderBypass::step_in() {
  if (kind_ == Kind::kInfo) {
    std::string info = notes_.read(info_note(version_));
    if (!info.empty()) answer(200, std::move(info));
    return;
  }
  const std::string root = notes_.read("root");
  const Json last = parse_sorted(notes_.read("networks"));
  if (root.empty() || !last.is_array()) return;
  auto ids = stored_network_ids(root);
  if (!ids) return timer_.start(kRetry);
  // A network never changes, so one that Docker still stores is as it was listed.
  Json all = Json::array();
  for (const Json& one : last)
    if (ids->erase(text_at(one, "Id")) != 0 || text_at(one, "Scope") == "swarm") all.push_back(one);
  for (const std::string& id : *ids) {
    if (!inspected_.contains(id))
      return inspect(id, [this, id](HttpResponse network) {
        inspected_[id] = std::move(network.body);
        step_in();
      });
    all.push_back(parse_sorted(inspected_.at(id)));
  }
  if (kind_ == Kind::kNetworks) return answer(200, dump(all));
  const std::string key = path_.substr(kNetworkPath.size());
  const Json found = networks_called(all, key);
  if (found.empty()) return answer(404, dump({{"message", "network " + key + " not found"}}));
  if (found.size() > 1) return;  // Docker has the words for that
  if (text_at(found[0], "Scope") == "swarm") return answer(200, dump(found[0]));
  inspect(text_at(found[0], "Id"),
          [this](HttpResponse network) { answer(200, std::move(network.body)); });
}

/// If the network has just been removed, this waits for the leader too, so it is given up soon.
void LeaderBypass::inspect(const std::string& id, std::function<void(HttpResponse)> then) {
  call_ = client_.request(
      {"GET", version_ + std::string(kNetworkPath) + id, {{"Host", "docker"}}, {}},
      {.timeout = 4 * kRetry}, [this, then = std::move(then)](Result<HttpResponse> network) {
        if (!network || network->status != 200 || !Json::accept(network->body))
          return timer_.start(kRetry);
        then(std::move(*network));
      });
}

void LeaderBypass::answer(int status, std::string body) {
  const Answer instead = std::move(instead_);
  instead({status, {{"Content-Type", "application/json"}}, std::move(body)});
}

}  // namespace kith
