#include "agent/update_work.h"

#include <algorithm>
#include <csignal>
#include <regex>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "base/time_text.h"
#include "cli/client.h"
#include "cli/report.h"
#include "io/command.h"
#include "io/http.h"
#include "io/loop.h"
#include "probes/image_choice.h"
#include "projects/operations/update_json.h"
#include "protected_host/definition.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr Duration kToPullImages = std::chrono::hours(2);
constexpr size_t kMaxQuotedError = 600;

std::string end_of(const std::string& text, size_t most) {
  if (text.size() <= most) return text;
  const size_t line = text.find('\n', text.size() - most);
  return text.substr(line == std::string::npos ? text.size() - most : line + 1);
}

/// A container of the project.
struct OwnContainer {
  Json shown;
  protected_host::Inspected read;

  [[nodiscard]] std::string label(const std::string& key) const {
    return text_at(field(shown, {"Config", "Labels"}), ("com.docker.compose." + key).c_str());
  }
  [[nodiscard]] WatchedContainer watched() const {
    const Json& state = field(shown, {"State"});
    return {read.name,
            read.service,
            text_at(shown, "Image"),
            field(state, {"Running"}) == true,
            field(state, {"Restarting"}) == true,
            text_at(field(state, {"Health"}), "Status"),
            read.exit_code,
            shown.value("RestartCount", 0),
            read.started.ms};
  }
};

/// What Compose would give the container, and it lacks. Empty if there is nothing.
std::string compose_difference(const Json& config, const OwnContainer& one) {
  static const std::regex kEscaped(R"(\$\$)");
  const auto plain = [](const Json& text) {
    return std::regex_replace(text_of(&text), kEscaped, "$$");
  };
  const Json& service = field(config, {"services", one.read.service.c_str()});
  if (service.is_null()) return "service";
  if (service.contains("image") && ImageName::parse(plain(service["image"])).tagged() !=
                                       ImageName::parse(one.read.image.name).tagged())
    return "image";
  const std::vector<std::string> has = strings_in(field(one.shown, {"Config", "Env"}));
  for (const auto& wanted : field(service, {"environment"}).items())
    if (wanted.value().is_string() &&
        std::ranges::count(has, wanted.key() + "=" + plain(wanted.value())) == 0)
      return "variable " + wanted.key();
  for (const Json& wanted : field(service, {"volumes"})) {
    const std::string source = plain(field(wanted, {"source"}));
    const bool binds = text_at(wanted, "type") == "bind";
    const std::string name =
        binds ? clean_path(source) : text_at(field(config, {"volumes", source.c_str()}), "name");
    const auto is_it = [&](const Json& mount) {
      return (binds ? clean_path(text_at(mount, "Source")) : text_at(mount, "Name")) == name;
    };
    if (!name.empty() && std::ranges::none_of(field(one.shown, {"Mounts"}), is_it))
      return "mount " + text_at(wanted, "target");
  }
  return {};
}

class UpdateJob {
 public:
  UpdateJob(const std::string& socket, std::string docker_socket, const op::UpdateWork& work)
      : agent_(socket), docker_socket_(std::move(docker_socket)), work_(work), order_(work.order) {}

  Result<std::string> run() {
    using enum op::UpdateWork::Job;
    if (work_.job == kRestore)
      return checked("kith snapshot restore",
                     {"/proc/self/exe", "--socket", agent_.socket(), "snapshot", "restore", "--yes",
                      "--detach", "--", order_.member,
                      std::string(kPointIdPrefix) + std::to_string(order_.point)},
                     work_.patience);
    if (Status read = read_containers(); !read) return fail(read.error());
    if (work_.job == kLook || work_.job == kReadLog) return look();
    if (containers_.empty()) return fail(order_.member + " has no containers of Docker Compose");
    if (work_.job == kPull) return pull();
    if (work_.job == kGiveBack) return give_back();
    return work_.job == kStop ? compose({"stop"}, kToPullImages) : up();
  }

 private:
  [[nodiscard]] std::string of_project(Json filter = Json::object()) const {
    filter["label"] = Json::array({"com.docker.compose.project=" + order_.member});
    return "filters=" + percent_encode(dump(filter));
  }

  /// The newest first.
  Status read_containers() {
    containers_.clear();
    const auto listed = ask_list(agent_, "/containers/json?all=1&" + of_project());
    if (!listed) return fail(listed.error());
    std::map<std::string, std::string> names;
    for (const Json& one : *listed)
      for (const std::string& name : strings_in(field(one, {"Names"})))
        if (name.rfind('/') == 0) names[text_at(one, "Id")] = name.substr(1);
    for (const Json& one : *listed) {
      const auto text = agent_.ask("GET", "/containers/" + text_at(one, "Id") + "/json");
      if (!text && text.error().code == ErrorCode::kNotFound) continue;
      const auto read = text ? protected_host::read_container(*text, names) : fail(text.error());
      if (!read) return fail(read.error());
      if (read->kind == protected_host::Inspected::Kind::kCompose)
        containers_.push_back({Json::parse(*text, nullptr, false), *read});
    }
    return {};
  }

  static Result<std::string> checked(const std::string& what, const std::vector<std::string>& words,
                                     Duration limit) {
    const auto end = run_command(words, {}, std::chrono::ceil<std::chrono::seconds>(limit));
    if (end && end->status == 0) return end->output;
    return fail("`" + what + "` has failed: " +
                (end ? end_of(end->errors, kMaxQuotedError) : end.error().message));
  }

  [[nodiscard]] std::vector<std::string> docker() const {
    std::vector<std::string> out = {"env", "-u", "DOCKER_CONTEXT",
                                    "DOCKER_HOST=unix://" + docker_socket_,
                                    "PWD=" + containers_.front().read.folder};
    if (!order_.home.empty()) out.push_back("HOME=" + order_.home);
    if (!order_.docker_config.empty()) out.push_back("DOCKER_CONFIG=" + order_.docker_config);
    out.emplace_back("docker");
    return out;
  }

  /// With the files of the owner's last `docker compose up`.
  [[nodiscard]] Result<std::string> compose(const std::vector<std::string>& verb,
                                            Duration limit) const {
    const OwnContainer& newest = containers_.front();
    std::vector<std::string> words = docker();
    words.insert(words.end(),
                 {"compose", "--ansi=never", "--progress=quiet", "--project-name=" + order_.member,
                  "--project-directory=" + newest.read.folder});
    const std::string env_files = "," + newest.label("project.environment_file") + ",";
    for (const std::string& file : newest.read.compose_files)
      words.push_back(
          (env_files.find("," + file + ",") == std::string::npos ? "--file=" : "--env-file=") +
          file);
    words.insert(words.end(), verb.begin(), verb.end());
    const std::string& name = verb.front().starts_with('-') ? verb.at(1) : verb.front();
    return checked("docker compose " + name, words, limit);
  }

  [[nodiscard]] std::string image_of(const std::string& tag) const {
    return text_at(ask_json(agent_, "/images/" + tag + "/json").value_or(Json()), "Id");
  }

  [[nodiscard]] Status point_tag(const std::string& tag, const std::string& image) const {
    const std::string whole = ImageName::parse(tag).tagged();
    const size_t colon = whole.rfind(':');
    const auto done = agent_.ask("POST", "/images/" + image +
                                             "/tag?repo=" + percent_encode(whole.substr(0, colon)) +
                                             "&tag=" + percent_encode(whole.substr(colon + 1)));
    return done ? Status{} : fail(done.error());
  }

  /// A variable that only the owner's shell had would otherwise be empty in the new containers.
  Result<Json> read_config() const {
    const auto text = compose({"--profile=*", "config", "--format=json"}, work_.patience);
    auto config = text ? parse_json(*text, SIZE_MAX) : fail(text.error());
    if (!config) return config;
    for (const OwnContainer& one : containers_)
      if (const std::string what = one.read.active() ? compose_difference(*config, one) : "";
          !what.empty())
        return fail(
            "its Compose files do not give the " + what + " that " + one.read.name +
            " runs with. Put any variables of your shell into .env, and run `docker compose "
            "up -d` in " +
            one.read.folder);
    return config;
  }

  Result<std::string> pull() {
    const auto config = read_config();
    if (!config) return fail(config.error());
    PulledImages out;
    std::vector<std::string> words = {"pull", "--quiet", "--"};
    std::map<std::string, std::string> before;  // by tag
    for (const OwnContainer& one : containers_) {
      const WatchedContainer seen = one.watched();
      const Json& service = field(*config, {"services", seen.service.c_str()});
      out.old_images.insert(seen.image);
      if (seen.runs) ++out.replicas[seen.service];
      if (seen.restarting || (seen.runs && seen.health == "unhealthy"))
        out.ailing.insert(seen.service);
      if (service.is_null() || service.contains("build") ||
          !order_.tags.contains(one.read.image.name))
        continue;
      words.push_back(seen.service);
      before[one.read.image.name] = image_of(one.read.image.name);
    }
    if (out.replicas.empty())
      return fail("it is stopped. Start it, or update it with Docker Compose");
    if (const auto pulled = before.empty() ? std::string() : compose(words, kToPullImages);
        !pulled) {
      for (const auto& [tag, image] : before)
        if (!image.empty()) (void)point_tag(tag, image);
      return pulled;
    }
    for (const OwnContainer& one : containers_)
      if (const std::string& tag = one.read.image.name; before.contains(tag) && one.read.active())
        if (const std::string now = image_of(tag); !now.empty() && now != one.watched().image)
          out.newer[tag] = now;
    return json_text(out);
  }

  /// Only the services that ran, and what those depend on.
  Result<std::string> up() const {
    std::vector<std::string> words = {"up", "--detach", "--no-build", "--pull=never"};
    for (const auto& [service, count] : order_.pulled.replicas)
      if (count > 1) words.push_back("--scale=" + service + "=" + std::to_string(count));
    words.emplace_back("--");
    for (const auto& [service, count] : order_.pulled.replicas) words.push_back(service);
    return compose(words, work_.patience);
  }

  /// Docker has an event `kill` for each signal that it sends.
  [[nodiscard]] std::string stopped_by_hand() const {
    const auto seconds = [](int64_t ms) {
      return std::to_string(ms / 1000) + "." + std::to_string(1000 + ms % 1000).substr(1);
    };
    const int64_t now = read_now().wall.ms;
    std::string out;
    (void)AgentClient(docker_socket_)
        .follow(
            "/events?since=" + seconds(std::min(now, std::max(order_.started.ms, now - 10'000))) +
                "&until=" + seconds(now) + "&" + of_project({{"event", Json::array({"kill"})}}),
            [&](std::string_view line) {
              const Json event = Json::parse(line, nullptr, false);
              const Json& about = field(event, {"Actor", "Attributes"});
              const int signal = std::atoi(text_at(about, "signal").c_str());
              if (signal != SIGHUP && signal != SIGUSR1 && signal != SIGUSR2 &&
                  text_at(about, "com.docker.compose.oneoff") != "True")
                out = text_at(about, "name");
            });
    return out;
  }

  /// Of the named container, or else of a new one that has failed, or of any new one.
  [[nodiscard]] std::string read_log() const {
    const auto rank = [&](const OwnContainer& one) {
      const WatchedContainer seen = one.watched();
      return std::tuple(seen.name == work_.container,
                        seen.exit_code != 0 || seen.health == "unhealthy",
                        !order_.pulled.old_images.contains(seen.image));
    };
    const OwnContainer& failed = *std::ranges::max_element(containers_, {}, rank);
    std::vector<std::string> words = docker();
    words.insert(words.end(), {"logs", "--tail=15", failed.read.id});
    const CommandEnd end = run_command(words).value_or(CommandEnd{});
    const std::string lines =
        end.output + (end.output.empty() || end.errors.empty() ? "" : "\n") + end.errors;
    if (end.status != 0 || lines.empty()) return {};
    return "The log of " + failed.read.name + " ends with:\n" + end_of(lines, kMaxUpdateLog);
  }

  Result<std::string> look() const {
    WatchedProject out;
    for (const OwnContainer& one : containers_) out.containers.push_back(one.watched());
    if (work_.job == op::UpdateWork::Job::kLook)
      out.stopped = stopped_by_hand();
    else if (!containers_.empty())
      out.log = read_log();
    return json_text(out);
  }

  /// Gives a warning for each tag that has to stay. Another project's data may need its image.
  Result<std::string> give_back_tags() const {
    const auto all = ask_list(agent_, "/containers/json?all=1");
    if (!all) return fail(all.error());
    std::string warnings;
    for (const auto& [tag, image] : order_.pulled.newer) {
      const auto own = std::ranges::find_if(containers_, [&, &name = tag](const OwnContainer& one) {
        return one.read.image.name == name && order_.pulled.replicas.contains(one.read.service);
      });
      if (own == containers_.end() || own->watched().image == image)
        return fail("its old containers are not back yet");
      const auto other = std::find_if(all->begin(), all->end(), [&, &id = image](const Json& one) {
        return text_at(one, "ImageID") == id &&
               text_at(field(one, {"Labels"}), "com.docker.compose.project") != order_.member;
      });
      if (other != all->end())
        warnings += std::string(warnings.empty() ? "" : "\n") + "warning: " + tag +
                    " keeps its new image, because " +
                    listed(strings_in(field(*other, {"Names"}))).substr(1) +
                    " runs that. `docker compose up -d` would give it to " + order_.member + " too";
      else if (Status done = point_tag(tag, own->watched().image); !done)
        return fail(done.error());
    }
    return warnings;
  }

  Result<std::string> give_back() {
    const auto warnings = give_back_tags();
    const auto is_owed = [&](const OwnContainer& one) {
      return order_.stopped && order_.pulled.replicas.contains(one.read.service) &&
             !one.read.active();
    };
    std::set<std::string> started;
    for (const Instant begun = read_now().mono; warnings;
         std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
      bool waits = false;
      for (const OwnContainer& one : containers_) {
        if (!is_owed(one) || started.contains(one.read.id)) continue;
        waits = true;
        if (std::ranges::any_of(containers_, [&](const OwnContainer& other) {
              return start_waits_for(one.read, other.read,
                                     is_owed(other) && !started.contains(other.read.id),
                                     read_now().mono - begun);
            }))
          continue;
        const auto done = agent_.ask("POST", "/containers/" + one.read.id + "/start");
        if (!done) return fail("cannot start " + one.read.name + ": " + done.error().message);
        started.insert(one.read.id);
      }
      if (!waits) break;
      if (Status read = read_containers(); !read) return fail(read.error());
    }
    return warnings;
  }

  const AgentClient agent_;
  const std::string docker_socket_;
  const op::UpdateWork& work_;
  const UpdateOrder& order_;
  std::vector<OwnContainer> containers_;
};

}  // namespace

Result<std::string> do_update_work(const std::string& socket, const std::string& docker_socket,
                                   const op::UpdateWork& work) {
  return UpdateJob(socket, docker_socket, work).run();
}

}  // namespace kith
