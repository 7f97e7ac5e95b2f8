#include "agent/update_work.h"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <thread>

#include "agent/compose_match.h"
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
#include "snapshots/exclusions.h"
#include "snapshots/restic/part_upload.h"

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
    const std::string health = text_at(field(state, {"Health"}), "Status");
    const bool has_failed = health == "starting" && !field(state, {"Health", "Log"}).empty();
    return {read.name, read.service, text_at(shown, "Image"), field(state, {"Running"}) == true,
            field(state, {"Restarting"}) == true, has_failed ? "unhealthy" : health, read.exit_code,
            shown.value("RestartCount", 0),
            // Such as a start that the gate has refused after a restart of Docker.
            read.error.empty() ? read.started.ms : 0};
  }
};

class UpdateJob {
 public:
  UpdateJob(const std::string& socket, std::string docker_socket, const op::UpdateWork& work)
      : agent_(socket), docker_socket_(std::move(docker_socket)), work_(work), order_(work.order) {}

  Result<std::string> run() {
    using enum op::UpdateWork::Job;
    if (work_.job == kRestore || work_.job == kRehearse)
      return checked("kith snapshot restore",
                     {"/proc/self/exe", "--socket", agent_.socket(), "snapshot", "restore", "--yes",
                      "--for-update", work_.job == kRestore ? "--detach" : "--dry-run", "--",
                      order_.member, order_.snapshot},
                     work_.patience);
    if (work_.job == kSnapshot) return snapshot();
    if (!order_.pins.empty()) return service_log();
    if (Status read = read_containers(); !read) return fail(read.error());
    if (work_.job == kLook || work_.job == kReadLog) return look();
    if (containers_.empty()) return fail(order_.member + " has no containers of Docker Compose");
    if (work_.job == kPull) return pull();
    if (work_.job == kGiveBack) return give_back();
    return work_.job == kStop ? compose(with_running({"stop"}), kToPullImages) : up();
  }

 private:
  [[nodiscard]] std::string of_project(Json filter = Json::object()) const {
    filter["label"] = Json::array({"com.docker.compose.project=" + order_.member});
    return "filters=" + percent_encode(dump(filter));
  }

  [[nodiscard]] Result<std::string> snapshot() const {
    const auto lines = agent_.ask(
        "POST", "/kith/v1/snapshots?kind=deploy&project=" + percent_encode(work_.project), {},
        work_.patience);
    if (!lines) return lines;
    const SnapshotNews last =
        SnapshotNews::read(lines->substr(lines->rfind('\n', lines->size() - 2) + 1));
    if (last.state != SnapshotNews::State::kGood) return fail(last.error);
    if (last.gaps) return fail("snapshot " + last.id + " lacks data or an image");
    const auto setting = ask_json(agent_, "/kith/v1/snapshots/setting");
    if (!setting) return fail(setting.error());
    for (const StorageItem& item : order_.written) {
      for (const std::string& what : last.left_out)
        if (what.starts_with(item.text() + ": ")) return fail("it leaves out " + what);
      // It may lie deep inside another mount.
      for (StorageItem part = item; !part.name.empty();
           part.name.resize(part.name.starts_with('/') ? part.name.rfind('/') : 0))
        if (const std::string pattern = exclusion_of(part, texts_at(*setting, "exclude"), {}).whole;
            !pattern.empty())
          return fail("it leaves out " + item.text() + ": --exclude " + pattern);
    }
    return last.id;
  }

  [[nodiscard]] Result<std::string> service_log() const {
    const std::string service =
        order_.culprit.empty() ? order_.pins.begin()->first : order_.culprit;
    return json_text(WatchedProject{
        .log = log_text(service,
                        {"/proc/self/exe", "--socket", agent_.socket(), "logs", "--tail=15",
                         "--no-log-prefix", "--since=" + rfc3339(order_.started), "--", service})});
  }

  static std::string log_text(const std::string& name, const std::vector<std::string>& command) {
    const CommandEnd end = run_command(command).value_or(CommandEnd{});
    const std::string lines =
        end.output + (end.output.empty() || end.errors.empty() ? "" : "\n") + end.errors;
    if (end.status != 0 || lines.empty()) return {};
    return "The log of " + name + " ends with:\n" + end_of(lines, kMaxUpdateLog);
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
      else if (read->active())
        one_off_ = read->name;
    }
    return {};
  }

  static Result<std::string> checked(const std::string& what, const std::vector<std::string>& words,
                                     Duration limit, const std::string& input = {}) {
    const auto end = run_command(words, input, std::chrono::ceil<std::chrono::seconds>(limit));
    if (end && end->status == 0) return end->output;
    std::string why = end ? end_of(end->errors, kMaxQuotedError) : end.error().message;
    std::ranges::replace(why, '\n', ' ');
    return fail("`" + what + "` has failed: " + why);
  }

  [[nodiscard]] std::vector<std::string> docker() const {
    std::vector<std::string> out = {"env", "-u", "DOCKER_CONTEXT",
                                    "DOCKER_HOST=unix://" + docker_socket_,
                                    "PWD=" + model().read.folder};
    if (!order_.home.empty()) out.push_back("HOME=" + order_.home);
    if (!order_.docker_config.empty()) out.push_back("DOCKER_CONFIG=" + order_.docker_config);
    out.emplace_back("docker");
    return out;
  }

  /// One that was created with the most Compose files, and the newest of those.
  [[nodiscard]] const OwnContainer& model() const {
    return *std::ranges::max_element(containers_, {}, [](const OwnContainer& one) {
      return std::pair(one.read.active(), one.read.compose_files.size());
    });
  }

  /// Naming a service also enables its profile.
  [[nodiscard]] std::vector<std::string> with_running(std::vector<std::string> words) const {
    words.emplace_back("--");
    for (const OwnContainer& one : containers_)
      if (one.read.active() || order_.pulled.replicas.contains(one.read.service))
        words.push_back(one.read.service);
    return words;
  }

  /// With the files of the owner's `docker compose up`, or with the text of another.
  [[nodiscard]] Result<std::string> compose(const std::vector<std::string>& verb, Duration limit,
                                            const std::string& text = {}) const {
    const OwnContainer& newest = model();
    std::vector<std::string> words = docker();
    words.insert(words.end(),
                 {"compose", "--ansi=never", "--progress=quiet", "--project-name=" + order_.member,
                  "--project-directory=" + newest.read.folder});
    const std::string env_files = "," + newest.label("project.environment_file") + ",";
    for (const std::string& file :
         text.empty() ? newest.read.compose_files : std::vector<std::string>{"-"})
      words.push_back(
          (env_files.find("," + file + ",") == std::string::npos ? "--file=" : "--env-file=") +
          file);
    words.insert(words.end(), verb.begin(), verb.end());
    const std::string& name = verb.front().starts_with('-') ? verb.at(1) : verb.front();
    return checked("docker compose " + name, words, limit, text);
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

  /// Those that run, and all that they depend on. `docker compose up` starts these.
  [[nodiscard]] std::vector<std::string> services_in_use(const Json& config) const {
    std::vector<std::string> out;
    const auto add = [&](const std::string& service) {
      if (std::ranges::count(out, service) == 0) out.push_back(service);
    };
    for (const OwnContainer& one : containers_)
      if (one.read.active()) add(one.read.service);
    for (size_t done = 0; done < out.size();)
      for (const auto& other :
           field(config, {"services", out[done++].c_str(), "depends_on"}).items())
        add(other.key());
    return out;
  }

  [[nodiscard]] std::vector<const OwnContainer*> in_use(const Json& config) const {
    const std::vector<std::string> services = services_in_use(config);
    std::vector<const OwnContainer*> out;
    for (const OwnContainer& one : containers_)
      if (std::ranges::count(services, one.read.service) != 0) out.push_back(&one);
    return out;
  }

  /// Only the images may change. A variable of the owner's shell, for one, would be empty now.
  [[nodiscard]] Result<Json> read_config() const {
    for (const std::string& file : model().read.compose_files)
      if (std::error_code unknown; !std::filesystem::exists(file, unknown))
        return fail(model().read.name + " was created from " + file +
                    ", which is gone. Run `docker compose up -d --force-recreate` in its folder");
    const auto text = compose(with_running({"config", "--format=json"}), work_.patience);
    auto config = text ? parse_json(*text, SIZE_MAX) : fail(text.error());
    if (!config) return config;
    // The hash of the files themselves lacks what an `env_file` adds.
    const auto hashes = compose({"--profile=*", "config", "--hash=*"}, work_.patience, *text);
    const std::string version = compose({"version", "--short"}, work_.patience).value_or("");
    for (const OwnContainer* one : in_use(*config)) {
      const Json& service = field(*config, {"services", one->read.service.c_str()});
      if (hashes &&
          hashes->find(one->read.service + " " + one->label("config-hash")) != std::string::npos)
        continue;
      // Compose cannot read all that it prints, and hashes the IDs of a container's partners.
      const bool is_comparable =
          hashes && version.starts_with(one->label("version")) &&
          !service.contains("volumes_from") &&
          std::ranges::none_of(std::array{"network_mode", "ipc", "pid"}, [&](const char* key) {
            return text_at(service, key).starts_with("service:");
          });
      // `user: ${PUID}` is left out if that variable is missing.
      const Json image =
          ask_json(agent_, "/images/" + one->watched().image + "/json").value_or(Json());
      const bool loses_user =
          !service.contains("user") && text_at(field(one->shown, {"Config"}), "User") !=
                                           text_at(field(image, {"Config"}), "User");
      if (is_comparable || loses_user || !matches_compose(*config, service, one->shown))
        return fail(one->read.name +
                    " was created from other Compose files or variables. Run this as the user who "
                    "started it, with "
                    "any variables of that shell in .env. After an edit, first start the project "
                    "as you usually do");
    }
    return config;
  }

  /// It leaves the tags as they were, so that the restore point has them that way.
  Result<std::string> pull() const {
    if (!one_off_.empty())
      return fail(one_off_ + " runs on its data. Try again when that has ended");
    if (!model().read.active())
      return fail("it is stopped. Start it, or update it with Docker Compose");
    const auto config = read_config();
    if (!config) return fail(config.error());
    PulledImages out;
    for (const OwnContainer& one : containers_) {
      const WatchedContainer seen = one.watched();
      out.old_images.insert(image_of_service(seen));
      if (seen.runs) ++out.replicas[seen.service];
      if (seen.restarting || (seen.runs && seen.health == "unhealthy"))
        out.ailing.insert(seen.service);
    }
    std::vector<std::string> words = {"pull", "--quiet", "--policy=always", "--"};
    std::map<std::string, std::string> before;  // by tag
    // A job's container may have been pruned.
    for (const std::string& name : services_in_use(*config)) {
      const Json& service = field(*config, {"services", name.c_str()});
      const std::string tag = ImageName::parse(text_at(service, "image")).tagged();
      if (!order_.tags.contains(tag) || service.contains("build")) continue;
      words.push_back(name);
      before[tag] = image_of(tag);
    }
    for (const OwnContainer* one : in_use(*config))
      if (const std::string& tag = one->read.image.name, now = image_of(tag);
          !before.contains(tag) && !now.empty() && now != one->watched().image)
        return fail("the update would also give " + one->read.name + " the image that " + tag +
                    " names now, which is not from a registry. Run `docker compose up -d` in " +
                    one->read.folder + " first");
    const auto pulled = before.empty() ? std::string() : compose(words, kToPullImages);
    for (const auto& [tag, image] : before) {
      const auto lacks_it = [&, &name = tag, now = image_of(tag)](const OwnContainer* one) {
        return one->read.image.name == name && one->watched().image != now;
      };
      if (image_of(tag) != image || std::ranges::any_of(in_use(*config), lacks_it))
        out.newer[tag] = image_of(tag);
    }
    for (const auto& [tag, image] : out.newer)
      out.built = std::max(
          out.built, parse_image_info(agent_.ask("GET", "/images/" + image + "/json").value_or(""))
                         .value_or(ImageInfo{})
                         .created);
    for (const auto& [tag, image] : before)
      if (!image.empty()) (void)point_tag(tag, image);
    return pulled ? Result<std::string>(json_text(out)) : pulled;
  }

  Result<std::string> up() const {
    for (const auto& [tag, image] : order_.pulled.newer)
      if (Status done = point_tag(tag, image); !done) return fail(done.error());
    std::vector<std::string> words = {"up", "--detach", "--no-build", "--pull=never"};
    for (const auto& [service, count] : order_.pulled.replicas)
      if (count > 1) words.push_back("--scale=" + service + "=" + std::to_string(count));
    words.emplace_back("--");
    for (const auto& [service, count] : order_.pulled.replicas) words.push_back(service);
    // It waits for the health checks of dependencies, which may be minutes apart.
    return compose(words, work_.patience + std::chrono::minutes(10));
  }

  /// Docker has an event `kill` for each signal that it sends, and `die` for each exit.
  void add_events(WatchedProject& found) const {
    constexpr int64_t kLookedBackMs = 5'000;
    const auto seconds = [](int64_t ms) {
      return std::to_string(ms / 1000) + "." + std::to_string(1000 + ms % 1000).substr(1);
    };
    const auto take = [&](std::string_view line) {
      const Json event = Json::parse(line, nullptr, false);
      const Json& about = field(event, {"Actor", "Attributes"});
      const auto one =
          std::ranges::find(found.containers, text_at(about, "name"), &WatchedContainer::name);
      const int signal = std::atoi(text_at(about, "signal").c_str());
      if (text_at(event, "Action") == "kill") {
        if (signal != SIGHUP && signal != SIGUSR1 && signal != SIGUSR2 &&
            text_at(about, "com.docker.compose.oneoff") != "True")
          found.stopped = text_at(about, "name");
      } else if (one != found.containers.end() && one->runs && one->restarts > 0) {
        one->restarting = true;
        one->exit_code = std::atoi(text_at(about, "exitCode").c_str());
      }
    };
    const int64_t now = read_now().wall.ms;
    (void)AgentClient(docker_socket_)
        .follow("/events?since=" +
                    seconds(std::min(now, std::max(order_.started.ms, now - kLookedBackMs))) +
                    "&until=" + seconds(now) + "&" +
                    of_project({{"event", Json::array({"kill", "die"})}}),
                take);
  }

  /// Of the named container, or else of a new one that has failed, or of any new one.
  [[nodiscard]] std::string read_log() const {
    const auto rank = [&](const OwnContainer& one) {
      const WatchedContainer seen = one.watched();
      return std::tuple(seen.name == order_.culprit,
                        seen.exit_code != 0 || seen.health == "unhealthy",
                        !order_.pulled.old_images.contains(image_of_service(seen)));
    };
    const OwnContainer& failed = *std::ranges::max_element(containers_, {}, rank);
    std::vector<std::string> words = docker();
    words.insert(words.end(), {"logs", "--tail=15", failed.read.id});
    return log_text(failed.read.name, words);
  }

  Result<std::string> look() const {
    WatchedProject out;
    for (const OwnContainer& one : containers_) out.containers.push_back(one.watched());
    if (work_.job == op::UpdateWork::Job::kLook)
      add_events(out);
    else if (!containers_.empty())
      out.log = read_log();
    return json_text(out);
  }

  /// The newest one outside the project that was created from the tag, or null.
  [[nodiscard]] Result<Json> other_user_of(const std::string& tag) const {
    const auto all = ask_list(agent_, "/containers/json?all=1");
    if (!all) return all;
    for (const Json& one : *all)
      if (text_at(field(one, {"Labels"}), "com.docker.compose.project") != order_.member)
        if (Json shown =
                ask_json(agent_, "/containers/" + text_at(one, "Id") + "/json").value_or(Json());
            ImageName::parse(text_at(field(shown, {"Config"}), "Image")).tagged() ==
            ImageName::parse(tag).tagged())
          return shown;
    return Json();
  }

  /// No tag may lead a container back to an older image than its data has. Gives the warnings.
  [[nodiscard]] Result<std::string> give_back_tags() const {
    std::string warnings;
    for (const auto& [tag, newer] :
         order_.point == 0 ? PulledImages{}.newer : order_.pulled.newer) {
      std::set<std::string> own;
      for (const OwnContainer& one : containers_) {
        if (one.read.image.name != tag) continue;
        own.insert(one.watched().image);
        if (one.watched().image == newer &&
            !order_.pulled.old_images.contains(image_of_service(one.watched())))
          return fail("its old containers are not back yet");
      }
      if (own.empty()) continue;  // the restore has brought back what it meant
      const auto other = other_user_of(tag);
      if (!other) return fail(other.error());
      const std::string image = own.size() > 1     ? newer
                                : other->is_null() ? *own.begin()
                                                   : text_at(*other, "Image");
      if (Status done = point_tag(tag, image); !done) return fail(done.error());
      if (own != std::set{image})
        warnings +=
            std::string(warnings.empty() ? "" : "\n") + "warning: " + tag + " names the image of " +
            (own.size() > 1 ? "the update" : text_at(*other, "Name").erase(0, 1)) +
            ", which another container runs. `docker compose up -d` would give it to all of " +
            order_.member;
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
  std::string one_off_;  ///< a container of `docker compose run` that runs
};

}  // namespace

Result<std::string> do_update_work(const std::string& socket, const std::string& docker_socket,
                                   const op::UpdateWork& work) {
  return UpdateJob(socket, docker_socket, work).run();
}

}  // namespace kith
