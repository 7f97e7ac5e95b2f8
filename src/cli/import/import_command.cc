#include "cli/import/import_command.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <set>
#include <thread>
#include <utility>

#include "api/native/check_api.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/listed.h"
#include "cli/import/kept_volumes.h"
#include "cli/import/swarm_marks.h"
#include "cli/import/swarm_plan.h"
#include "cli/import/swarm_secrets.h"
#include "cli/import/swarm_services.h"
#include "cli/projects/project.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "probes/survey.h"
#include "state/image_pin.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

using Clock = std::chrono::steady_clock;
constexpr auto kImportPoll = std::chrono::milliseconds(100);
constexpr const char* kTestNetwork = "kith-import-test";
constexpr auto kQuietWait = std::chrono::seconds(10);  ///< before a wait says what it is for
constexpr auto kPlacementWait = std::chrono::seconds(30);

void announce(const std::string& line) {
  print(line + "\n");
  (void)std::fflush(stdout);
}

/// Each step runs only if those before it have succeeded.
Status in_order(std::initializer_list<std::function<Status()>> steps) {
  for (const auto& step : steps)
    if (Status done = step(); !done) return done;
  return {};
}

Status fetch(const AgentClient& from, const std::string& target, Json& out) {
  auto answer = ask_json(from, target);
  if (!answer) return fail(answer.error());
  out = std::move(*answer);
  return {};
}

Status fetch_objects(const AgentClient& from, Objects& out) {
  const std::string scope = percent_encode(R"({"scope":["swarm"]})");
  return in_order({[&] { return fetch(from, "/services", out.services); },
                   [&] { return fetch(from, "/networks?filters=" + scope, out.networks); },
                   [&] { return fetch(from, "/secrets", out.secrets); },
                   [&] { return fetch(from, "/configs", out.configs); }});
}

/// Changes the spec of a node or service. Others write to it too, so a stale version is retried.
Status update_spec(const AgentClient& at, const std::string& path,
                   const std::function<void(Json&)>& change) {
  constexpr int kTries = 20;
  for (int tries = 1;; ++tries) {
    auto object = ask_json(at, path);
    if (!object) return fail(object.error());
    change((*object)["Spec"]);
    const auto done =
        at.ask("POST", path + "/update?version=" + dump(field(*object, {"Version", "Index"})),
               dump((*object)["Spec"]));
    if (done) return {};
    // Swarm has no code for it.
    if (tries == kTries || done.error().message.find("out of sequence") == std::string::npos)
      return fail(path.substr(1) + ": " + done.error().message);
  }
}

class Importer {
 public:
  Importer(const AgentClient& kith, std::string docker_socket, const ImportChoice& choice)
      : kith_(kith), docker_(std::move(docker_socket)), choice_(choice) {}

  int run() {
    if (const Status read = replan(); !read) return fail_with(read.error());
    if (choice_.undo && !plan_.begun) {
      remove_reader(docker_);
      remove_test_network();
      return announce("Nothing was imported from this swarm, so there is nothing to undo."), 0;
    }
    if (const Status checked = choice_.undo ? Status{} : rehearse(); !checked)
      return fail_with(checked.error());
    show_plan();
    if (const Status allowed = check_refusals(); !allowed)
      return fail_with(allowed.error().message + "\nNothing was changed.");
    if (choice_.dry_run) return announce("Nothing was changed: this was a dry run."), 0;
    if (isatty(STDIN_FILENO) != 0 && !confirm("Continue?", choice_.yes)) return 1;
    if (!choice_.undo && !plan_.begun && plan_.needs_overlay && plan_.nodes.size() > 1)
      if (const Status tested = test_tunnels(); !tested) return fail_with(tested.error());
    const Status done = choice_.undo ? go_back() : take_over();
    if (done) return 0;
    return fail_with(done.error().message +
                     "\n`kith import swarm` goes on to kith, and `kith import swarm --undo` goes "
                     "back to Swarm.");
  }

 private:
  // --- Reading -----------------------------------------------------------------------------------

  /// Tasks are read first. One that has ended by then has no container that could still start.
  Status read_running() {
    const std::string kinds = percent_encode(R"({"runtime":["container","attachment"]})");
    return in_order({[&] { return fetch(docker_, "/tasks?filters=" + kinds, facts_.tasks); },
                     [&] { return fetch(kith_, "/kith/v1/nodes", facts_.hosts); },
                     [&] { return read_containers(), Status{}; }});
  }

  void read_containers() {
    facts_.containers.clear();
    for (const Json& host : facts_.hosts) {
      const std::string id = text_at(host, "id");
      if (!runs_tasks(host)) continue;
      const auto answer =
          kith_.ask("GET", "/containers/json?all=1&kith-node=" + id, {}, kQuietWait);
      if (Json json = Json::parse(answer.value_or(""), nullptr, false); json.is_array())
        facts_.containers[id] = std::move(json);
    }
  }

  Status read_storage() {
    StorageQuestion question;
    for (const std::string& source : data_sources(facts_.swarm.services))
      question.items.push_back(item_named(source));
    facts_.storage.clear();
    for (const Json& host : facts_.hosts) {
      const std::string id = text_at(host, "id");
      if (!facts_.containers.contains(id)) continue;
      const auto answer =
          kith_.ask("POST", "/kith/v1/storage/probe?node=" + id, question_json(question));
      if (!answer) return fail("host " + text_at(host, "name") + ": " + answer.error().message);
      facts_.storage[id] = field(Json::parse(*answer, nullptr, false), {"items"});
    }
    return {};
  }

  Status read_image(const std::string& host, const std::string& name) {
    if (facts_.images[host].contains(name)) return {};
    const auto answer =
        kith_.ask("GET", "/images/" + name + "/json?kith-node=" + host, {}, kQuietWait);
    if (!answer && answer.error().code != ErrorCode::kNotFound) return fail(answer.error());
    const Json image = Json::parse(answer.value_or(""), nullptr, false);
    const std::string content = dump(field(image, {"RootFS"})) + dump(field(image, {"Config"}));
    facts_.images[host][name] = answer ? std::to_string(stable_hash(content)) : "";
    return {};
  }

  Status read_images() {
    facts_.images.clear();
    for (const Json& service : facts_.swarm.services) {
      const Json& spec = field(service, {"Spec", "TaskTemplate", "ContainerSpec"});
      if (field(spec, {"Mounts"}).empty()) continue;
      for (const auto& [host, containers] : facts_.containers)
        for (const Json& container : containers)
          for (const std::string& name : {text_at(spec, "Image"), text_at(container, "ImageID")})
            if (label_at(container, "io.kith.service") == object_name(service))
              if (Status read = read_image(host, name); !read) return read;
    }
    return {};
  }

  /// Swarm does not list `host` and `bridge`, which services name by an ID too.
  Status read_unlisted_networks() {
    for (const Json& service : facts_.swarm.services)
      for (const Json& network : networks_of(service["Spec"])) {
        Json& known = facts_.swarm.networks;
        const std::string id = text_at(network, "Target");
        if (std::ranges::any_of(known, [&](const Json& one) { return one["Id"] == id; })) continue;
        if (Status read = fetch(docker_, "/networks/" + id + "?scope=swarm", known.emplace_back());
            !read)
          return read;
        known.back()["Id"] = id;
      }
    return {};
  }

  Status replan() {
    Json info;
    Json volumes;
    const std::string local = "/networks?filters=" + percent_encode(R"({"scope":["local"]})");
    const Status read = in_order(
        {[&] { return fetch(docker_, "/info", info); },
         [&] { return check_manager(facts_.info = field(info, {"Swarm"})); },
         [&] { return fetch(docker_, "/nodes", facts_.nodes); },
         [&] { return fetch_objects(docker_, facts_.swarm); },
         [&] { return read_unlisted_networks(); },
         [&] { return fetch_objects(kith_, facts_.kith); },
         [&] { return fetch(kith_, "/kith/v1/volumes?sizes=0", volumes); },
         [&] { return fetch(kith_, "/kith/v1/tasks", facts_.kith_tasks); },
         [&] { return fetch(kith_, "/nodes", facts_.kith_nodes); },
         [&] { return fetch(kith_, local, facts_.local_networks); }, [&] { return read_running(); },
         [&] { return read_storage(); }, [&] { return choice_.undo ? read_images() : Status{}; }});
    if (!read) return read;
    facts_.volumes = field(volumes, {"volumes"});
    facts_.docker_socket = docker_.socket();
    facts_.kith_socket = kith_.socket();
    plan_ = choice_.undo ? plan_way_back(facts_) : plan_import(facts_);
    return {};
  }

  [[nodiscard]] Status check_refusals() const {
    if (plan_.refusals.empty()) return {};
    std::string text = choice_.undo ? "Swarm cannot take over:" : "the swarm cannot be imported:";
    for (const std::string& refusal : plan_.refusals) text += "\n  " + refusal + ".";
    return fail(text);
  }

  /// With the IDs that its secrets and configs have in kith.
  [[nodiscard]] Json posted_spec(const Service& service) const {
    Json spec = service.spec;
    for (const auto& [kind, known] : {std::pair(std::string("Secret"), &facts_.kith.secrets),
                                      std::pair(std::string("Config"), &facts_.kith.configs)}) {
      Json& container = spec["TaskTemplate"]["ContainerSpec"];
      if (!container.contains(kind + "s")) continue;
      for (Json& reference : container[kind + "s"]) {
        reference[kind + "ID"] = kToBeMade;
        for (const Json& one : *known)
          if (field(one, {"Spec", "Name"}) == reference[kind + "Name"])
            reference[kind + "ID"] = one["ID"];
      }
    }
    return spec;
  }

  void check_data(const Object& object) {
    const std::string subject = object.kind + " " + object.name() + ": ";
    const auto good = kith_.ask("POST", "/kith/v1/check/" + object.kind + "s", dump(object.body));
    if (!good)
      plan_.refusals.push_back(subject + good.error().message);
    else if (object.kept && field(Json::parse(*good, nullptr, false), {"same"}) != true)
      plan_.refusals.push_back(
          subject +
          "kith has one of that name with another value. Remove the one that is outdated");
  }

  [[nodiscard]] Result<std::string> login_for(const Service& service) const {
    return choice_.with_registry_auth ? registry_login(service.parsed.image) : std::string();
  }

  /// Reads the secrets, and adds to the plan whatever kith would refuse.
  Status rehearse() {
    read_secrets(docker_, text_at(facts_.info, "NodeID"), plan_);
    Json changes = Json::array();
    std::vector<std::string> subjects;
    const auto add = [&](const std::string& kind, const Json& body) {
      changes.push_back({{"what", kind}, {"body", dump(body)}});
      subjects.push_back(kind + " " + text_at(body, "Name") + ": ");
    };
    for (const Object& object : plan_.objects) {
      Json body = object.body;
      if (body.contains("Data")) check_data(object);
      if (!body.contains("Templating")) body.erase("Data");
      if (!object.kept) add(object.kind, body);
    }
    std::erase_if(plan_.objects, [](const Object& object) { return object.kept; });
    for (const Service& service : plan_.services) {
      if (service.spec.is_null()) continue;
      add("service", posted_spec(service));
      if (const auto login = login_for(service); !login)
        plan_.refuse(service, login.error().message);
    }
    // Without their hosts, the services would only repeat that.
    if (std::ranges::count(plan_.nodes, "", &Node::host_id) != 0) return {};
    const auto answer = kith_.ask("POST", "/kith/v1/check/stack", dump(changes));
    if (!answer) return fail(answer.error());
    const Json outcomes = Json::parse(*answer, nullptr, false);
    for (size_t i = 0; i < subjects.size() && outcomes.is_array(); ++i)
      if (outcomes[i].contains("error"))
        plan_.refusals.push_back(subjects[i] + text_at(outcomes[i], "error"));
    return {};
  }

  void show_plan() const {
    Table nodes({"SWARM NODE", "KITH HOST", "AVAILABILITY", "LABELS"});
    for (const Node& node : plan_.nodes) {
      std::vector<std::string> labels;
      for (const auto& label : node.labels.items())
        labels.push_back(label.key() + "=" + text_of(&label.value()));
      nodes.add(
          {node.name, node.host.empty() ? "none" : node.host, node.availability, listed(labels)});
    }
    Table services({"SERVICE", "REPLICAS", "DATA ON"});
    for (const Service& service : plan_.services) {
      std::vector<std::string> hosts;
      for (const std::string& home : service.record.homes)
        if (const Node* node = plan_.node(home); service.pinned)
          hosts.push_back(node == nullptr ? "unknown" : node->name);
      services.add({service.name,
                    service.ended        ? "finished"
                    : service.replicated ? std::to_string(service.record.replicas)
                                         : "global",
                    listed(hosts)});
    }
    print(nodes.indented() + services.indented());
    for (const char* kind : {"network", "secret", "config"}) {
      std::vector<std::string> names;
      for (const Object& object : plan_.objects)
        if (object.kind == kind) names.push_back(object.name());
      if (!names.empty())
        announce((choice_.undo ? "kith removes the " : "kith creates the ") + std::string(kind) +
                 (names.size() == 1 ? " " : "s ") + listed(names) + ".");
    }
    for (const std::string& note : plan_.notes) announce("Note: " + note + ".");
    if (choice_.undo)
      announce(
          "Each service stops in kith and starts in Swarm, as it was defined there. Later "
          "changes to its definition in kith are lost.");
    else if (plan_.refusals.empty() && plan_.done)
      announce("The swarm is imported already. This run restarts none of kith's services.");
    else if (plan_.refusals.empty())
      announce("Each service is down from its stop in Swarm until its start in kith.");
  }

  // --- Steps of both directions ------------------------------------------------------------------

  /// `pending` names what it waits for, or nothing.
  Status await(const std::function<Result<std::string>()>& pending,
               std::chrono::seconds limit = std::chrono::seconds::max()) const {
    limit = std::min(limit, std::chrono::seconds(choice_.timeout_s));
    const auto begun = Clock::now();
    for (auto said = begun;; std::this_thread::sleep_for(kImportPoll)) {
      const auto what = pending();
      if (!what) return fail(what.error());
      if (what->empty()) return {};
      const auto now = Clock::now();
      if (now - begun > limit)
        return fail("gave up after " + std::to_string(limit.count()) + " s of waiting for " +
                    *what + ".");
      if (now - said < kQuietWait) continue;
      said = now;
      announce("Waiting for " + *what + ".");
    }
  }

  /// `availability` empty: as it is now.
  Status mark_node(const Node& node, const std::string& availability, bool done) const {
    return update_spec(docker_, "/nodes/" + node.id, [&](Json& spec) {
      if (!availability.empty()) spec["Availability"] = availability;
      spec["Labels"][kMarkLabel] = node.availability;
      spec["Labels"].erase(kDoneLabel);
      if (done) spec["Labels"][kDoneLabel] = "true";
    });
  }

  Status each_node(const std::function<Status(const Node&)>& change) const {
    for (const Node& node : plan_.nodes)
      if (Status done = change(node); !done) return done;
    return {};
  }

  Status each_service(const std::function<Status(Service&)>& change) {
    for (Service& service : plan_.services)
      if (Status done = change(service); !done) return done;
    return {};
  }

  Status set_spec(const Service& service, const Json& wanted) const {
    return update_spec(docker_, "/services/" + service.id, [&](Json& spec) { spec = wanted; });
  }

  // --- The import --------------------------------------------------------------------------------

  Status copy_node(const Node& node) const {
    return update_spec(kith_, "/nodes/" + node.host_id, [&](Json& spec) {
      // Between an import and its repeat, kith may have moved data to a host that Swarm had
      // drained.
      const bool repeat = plan_.begun && field(spec, {"Labels", kSwarmIdLabel}) == node.id;
      if (!repeat && node.availability != "active") spec["Availability"] = node.availability;
      for (const auto& [key, value] : node.host_labels()) spec["Labels"][key] = value;
    });
  }

  /// A host that lacks its labels would expand templates, and place tasks, by kith's own names.
  Result<std::string> pending_labels() const {
    for (const Node& host : plan_.nodes) {
      const auto seen = ask_list(kith_, "/nodes?kith-node=" + host.host_id);
      if (!seen) return fail("host " + host.host + ": " + seen.error().message);
      for (const Node& node : plan_.nodes)
        if (std::ranges::none_of(*seen, [&](const Json& one) {
              return field(one, {"Spec", "Labels", kSwarmIdLabel}) == node.id;
            }))
          return host.host + " to receive the labels of " + node.host;
    }
    return std::string();
  }

  Status create_objects() const {
    for (const Object& object : plan_.objects)
      if (const auto made = kith_.ask("POST", "/" + object.kind + "s/create", dump(object.body));
          !made)
        return fail(object.kind + " " + object.name() + ": " + made.error().message);
    return {};
  }

  /// A line for each tunnel from this host to another Swarm node that is untested or down.
  Result<std::string> tunnel_faults() const {
    const auto status = ask_json(kith_, "/kith/v1/status");
    if (!status) return fail(status.error());
    std::string faults;
    for (const Json& link : field(*status, {"links"}))
      if (const std::string route = text_at(link, "route"), host = text_at(link, "node");
          (route == "down" || route == "untested") &&
          std::ranges::count(plan_.nodes, host, &Node::host) != 0)
        faults +=
            "\n  The WireGuard tunnel to " + host +
            " does not work. Open overlay.wireguard_port, UDP 7121 by default, between all hosts.";
    return faults;
  }

  void remove_test_network() const {
    (void)kith_.ask("DELETE", std::string("/networks/") + kTestNetwork);
  }

  /// Swarm does not use their port, and they exist only while kith has an overlay network.
  Status test_tunnels() const {
    remove_test_network();  // of an interrupted import
    const auto made = kith_.ask("POST", "/networks/create",
                                dump(Json{{"Name", kTestNetwork}, {"Driver", "overlay"}}));
    if (!made) return fail(made.error());
    Result<std::string> faults;
    const auto until = Clock::now() + kQuietWait;
    do {
      std::this_thread::sleep_for(kImportPoll);
      faults = tunnel_faults();
    } while (faults && !faults->empty() && Clock::now() < until);
    remove_test_network();
    if (!faults) return fail(faults.error());
    if (faults->empty()) return {};
    return fail("the services could not reach each other under kith:" + *faults +
                "\nNothing was changed.");
  }

  /// A tag means the image that the host of its last task has. This host's may be older.
  Status prepare(Service& service) {
    if (service.spec.is_null()) return {};
    service.spec = posted_spec(service);
    const std::string& image = service.parsed.image;
    const auto login = login_for(service);
    if (!login) return fail(login.error());
    logins_[service.name] = *login;
    const Node* node = plan_.node(service.record.last_node);
    if (node == nullptr || image.find('@') != std::string::npos) return {};
    const auto answer =
        kith_.ask("POST", "/kith/v1/images/resolve?registry=0&node=" + node->host_id +
                              "&image=" + percent_encode(image));
    if (!answer) return fail("service " + service.name + ": " + answer.error().message);
    if (const Json pin = field(Json::parse(*answer, nullptr, false), {"pin"}); pin.is_object())
      service.spec[kImagePinField] = pin;
    return {};
  }

  /// A host can create a macvlan network only once Swarm's has gone there. Until then, its slots
  /// would go to other hosts, and get other addresses.
  std::string pending_networks(const Service& service) const {
    StorageQuestion question;
    for (const Json& attachment : field(service.spec, {"TaskTemplate", "Networks"}))
      if (const Json* network = named(facts_.swarm.networks, text_at(attachment, "Target"));
          network != nullptr && !is_predefined(*network) &&
          text_at(*network, "Driver") != "overlay")
        question.items.push_back({StorageItem::Kind::kNetwork, object_name(*network)});
    const std::vector<std::string>& homes = service.record.homes;
    for (const Node& node : plan_.nodes) {
      if (question.items.empty() || std::ranges::count(homes, node.id) == 0) continue;
      const auto answer = kith_.ask("POST", "/kith/v1/storage/probe?node=" + node.host_id,
                                    question_json(question), kQuietWait);
      const Json items = field(Json::parse(answer.value_or(""), nullptr, false), {"items"});
      const auto exists = [](const Json& item) { return text_at(item, "is") == "data"; };
      if (items.empty() || !std::ranges::all_of(items, exists))
        return node.host + " to create the networks of " + service.name;
    }
    return {};
  }

  /// Each starts as soon as it has stopped, so that a slow one delays no other. But a task that is
  /// pending under Swarm must not get the port or the memory of one that runs, so its service
  /// waits. `last_stop`: when a task of Swarm last ran, after which networks get kQuietWait.
  Result<std::string> start_stopped(Clock::time_point& last_stop) {
    if (const Status read = read_running(); !read) return fail(read.error());
    std::string pending;
    std::vector<Service*> in_turn;
    for (const bool idle : {false, true})
      for (Service& service : plan_.services)
        if ((service.record.idle != 0) == idle) in_turn.push_back(&service);
    for (Service* next : in_turn) {
      Service& service = *next;
      if (const std::string host = still_on(plan_, facts_, service, Side::kSwarm); !host.empty()) {
        pending = "Swarm to stop " + service.name + " on " + host;
        last_stop = Clock::now();
      } else if (!service.spec.is_null() && (service.record.idle == 0 || pending.empty())) {
        if (std::string what = pending_networks(service);
            !what.empty() && Clock::now() < last_stop + kQuietWait) {
          pending = std::move(what);
          continue;
        }
        const auto made =
            kith_.ask("POST", "/services/create", dump(std::exchange(service.spec, {})),
                      AgentClient::kPatience, logins_[service.name]);
        if (!made) return fail("service " + service.name + ": " + made.error().message);
        service.in_kith = true;
        announce("Created " + service.name + " in kith.");
      }
    }
    return pending;
  }

  /// So that the way back can tell a secret that was replaced in kith. `copies` false: ends that.
  Status mark_secrets(bool copies) const {
    for (const Json& secret : facts_.swarm.secrets) {
      const Json* copy = copies ? named(facts_.kith.secrets, object_name(secret)) : nullptr;
      if (field(secret, {"Spec", "Labels"}).contains(kMarkLabel) == (copy != nullptr)) continue;
      const auto change = [&](Json& spec) {
        if (copy != nullptr)
          spec["Labels"][kMarkLabel] = (*copy)["ID"];
        else if (spec["Labels"].is_object())
          spec["Labels"].erase(kMarkLabel);
      };
      if (Status done = update_spec(docker_, "/secrets/" + text_at(secret, "ID"), change); !done)
        return done;
    }
    return {};
  }

  /// What was down under Swarm is no failure of the import.
  Status await_kith(const Service& service, Deadline deadline) const {
    if (!service.in_kith || service.ended || !service.record.ran) return {};
    const bool periodic = service.parsed.restart.delay > RestartPolicy{}.delay;
    const auto line = wait_for_service(
        kith_, service.name,
        {compose::Condition::kHealthy, true, false, deadline, {}, service.record.idle, periodic});
    if (!line) return fail(line.error());
    return announce(*line), Status{};
  }

  Status take_over() {
    announce(
        "To go back to Swarm at any time, run `kith import swarm --undo`. If the import is "
        "interrupted, run it again.");
    const bool done = plan_.done;
    const auto mark_all = [&](const std::string& availability, bool as_done) {
      return each_node([&](const Node& node) { return mark_node(node, availability, as_done); });
    };
    Deadline deadline;
    const Status status = in_order({
        [&] { return mark_all("", done); },
        [&] { return announce("Creating networks, secrets and configs."), create_objects(); },
        [&] {
          return done ? Status{} : each_node([&](const Node& node) { return copy_node(node); });
        },
        [&] { return done ? Status{} : await([&] { return pending_labels(); }); },
        // From here on Swarm assigns no task, so each slot's last host is final.
        [&] {
          announce("Pausing Swarm's nodes.");
          return each_node([&](const Node& node) {
            return mark_node(node, done || node.availability == "drain" ? "drain" : "pause", done);
          });
        },
        [&] { return replan(); },
        [&] {
          if (!plan_.objects.empty()) plan_.refusals.emplace_back("it has changed meanwhile");
          return check_refusals();
        },
        [&] { return done ? Status{} : mark_secrets(true); },
        [&] { return each_service([&](Service& service) { return prepare(service); }); },
        [&] { return keep_anonymous_volumes(kith_, plan_.kept); },
        [&] {
          announce("Stopping Swarm's services.");
          return each_service([&](const Service& service) {
            if (service.ended || service.stage == Service::Stage::kHeld) return Status{};
            return set_spec(service, held_spec(service, held_replicas(service)));
          });
        },
        [&] { return announce("Draining Swarm's nodes."), mark_all("drain", done); },
        [&] {
          auto last_stop = Clock::now();
          return await([&] { return start_stopped(last_stop); });
        },
        [&] { return mark_all("drain", true); },
        [&] {
          deadline = Clock::now() + std::chrono::seconds(choice_.timeout_s);
          return each_service([&](const Service& one) { return await_kith(one, deadline); });
        },
    });
    if (status)
      announce("kith runs the services. Use them with `export DOCKER_HOST=unix://" +
               kith_.socket() +
               "`.\nTo go back, run `kith import swarm --undo`.\nTo remove Swarm for good, run "
               "`docker -H unix://" +
               docker_.socket() + " swarm leave --force` on each host, the managers last.");
    return status;
  }

  // --- The way back ------------------------------------------------------------------------------

  /// At 0 replicas Swarm drops its old tasks, and later starts all the new ones at once.
  Status stop_both(Service& service) const {
    // A deploy to Swarm's socket takes the hold away, and only the drain has kept it from running.
    if (service.in_kith && !service.ended) service.stage = Service::Stage::kHeld;
    if (service.stage == Service::Stage::kHeld)
      if (Status held = set_spec(service, held_spec(service, 0)); !held) return held;
    if (!service.in_kith) return {};
    const auto removed = kith_.ask("DELETE", "/services/" + service.name);
    return removed ? Status{} : fail("service " + service.name + ": " + removed.error().message);
  }

  /// Those of Swarm that `test` accepts.
  size_t count_tasks(const Service& service, const std::function<bool(const Json&)>& test) const {
    return static_cast<size_t>(std::ranges::count_if(facts_.tasks, [&](const Json& task) {
      return text_at(task, "ServiceID") == service.id && is_wanted(task) && test(task);
    }));
  }

  Result<std::string> pending_stops() {
    if (const Status read = read_running(); !read) return fail(read.error());
    for (const Service& service : plan_.services) {
      if (const std::string host = still_on(plan_, facts_, service, Side::kKith); !host.empty())
        return "kith to stop " + service.name + " on " + host;
      if (service.stage != Service::Stage::kHeld) continue;
      // A task that has ended can still fill its slot, and Swarm then adds no other. Each update
      // at 0 replicas makes it delete more of them.
      const Tasks tasks = swarm_tasks(facts_, service.id);
      const bool dropping = std::ranges::any_of(tasks, [](const Json* task) {
        return is_wanted(*task) || (*task)["DesiredState"] == "remove";
      });
      const bool left = service.replicated && !tasks.empty();
      if (left && !dropping)
        if (const Status held = set_spec(service, held_spec(service, 0)); !held)
          return fail(held.error());
      if (left || dropping || !still_on(plan_, facts_, service, Side::kSwarm).empty())
        return "Swarm to drop the old tasks of " + service.name;
    }
    return std::string();
  }

  /// The containers of the tasks that `stop_both` makes Swarm drop.
  [[nodiscard]] std::set<std::string> old_containers() const {
    std::set<std::string> out;
    for (const Service& service : plan_.services)
      if (service.replicated && service.stage == Service::Stage::kHeld)
        for (const Json* task : swarm_tasks(facts_, service.id)) out.insert(task_container(*task));
    return out;
  }

  /// A node removes a dropped task's networks before its container. If a new task loses its network
  /// while it starts, Docker can count it as failed and still let it run.
  Result<std::string> pending_removals(const std::set<std::string>& old) {
    if (const Status read = read_running(); !read) return fail(read.error());
    for (const auto& [host, containers] : facts_.containers)
      for (const Json& container : containers)
        if (old.contains(text_at(container, "Id")))
          return "Swarm to remove the container " + listed_name(container);
    return std::string();
  }

  void remove_objects(bool networks) const {
    for (const Object& object : plan_.objects) {
      if ((object.kind == "network") != networks) continue;
      if (const auto gone = kith_.ask("DELETE", "/" + object.kind + "s/" + object.name()); !gone)
        announce("kith keeps the " + object.kind + " " + object.name() + ": " +
                 gone.error().message);
    }
  }

  /// `paused`: the IDs of nodes that take no task for now.
  Status open_nodes(const std::set<std::string>& paused = {}) const {
    return each_node([&](const Node& node) {
      const std::string open = node.resumes ? "active" : node.availability;
      return mark_node(node, paused.contains(node.id) && open == "active" ? "pause" : open, false);
    });
  }

  /// Swarm has no constraint for one slot. So each is added while Swarm would choose its node.
  Status place_slots(const Service& service) {
    const std::vector<std::string>& homes = service.record.homes;
    for (uint32_t slot = 1; slot <= homes.size(); ++slot) {
      const std::string& home = homes[slot - 1];
      const auto pending = [&]() -> Result<std::string> {
        if (const Status read = read_running(); !read) return fail(read.error());
        // Swarm has deleted the old tasks, and a new one may have ended already.
        std::set<uint32_t> placed;
        for (const Json* task : swarm_tasks(facts_, service.id))
          if (text_at(*task, "NodeID") == home) placed.insert(count_at(*task, {"Slot"}));
        if (std::cmp_less(placed.size(), std::count(homes.begin(), homes.begin() + slot, home)))
          return "Swarm to place " + service.name + "." + std::to_string(slot);
        return std::string();
      };
      if (!takes_tasks(plan_.node(home), service) || pending() == "") continue;
      const size_t there = count_tasks(service, [](const Json&) { return true; });
      const auto replicas = static_cast<uint32_t>(std::clamp<size_t>(there, slot, homes.size()));
      const auto rivals = rivals_of(home, facts_, service, replicas);
      const Status done =
          in_order({[&] { return rivals.empty() ? Status{} : open_nodes(rivals); },
                    [&] { return set_spec(service, returning_spec(plan_, service, replicas)); },
                    [&] { return await(pending, kPlacementWait); }});
      if (const Status opened = rivals.empty() ? Status{} : open_nodes(); !done || !opened)
        return done ? opened : done;
    }
    return {};
  }

  /// In three turns, so that a replica with data finds what it depends on, and one that was pending
  /// takes no other's port or memory. A service that Swarm cannot place holds up no other.
  Status start_in_swarm() {
    const auto turn_of = [](const Service& service) {
      return has_several_homes(service) ? 1 : service.record.idle != 0 ? 2 : 0;
    };
    Status outcome;
    std::vector<const Service*> started;
    for (const int turn : {0, 1, 2}) {
      const size_t before = started.size();
      for (const Service& service : plan_.services) {
        if (service.stage == Service::Stage::kUntouched || turn_of(service) != turn) continue;
        const Status done = in_order(
            {[&] { return turn == 1 ? place_slots(service) : Status{}; },
             [&] {
               return set_spec(service, returning_spec(plan_, service, service.record.replicas));
             }});
        if (done) started.push_back(&service);
        if (outcome) outcome = done;
      }
      if (started.size() != before)
        (void)await([&] { return pending_starts(started); }, kQuietWait);
    }
    // Its last hosts are only a wish for a service without data.
    for (const Service* service : started)
      if (!service->pinned && pending_starts({service}) != "")
        if (Status lifted = set_spec(*service, unbound_spec(*service, service->record.replicas));
            !lifted)
          return lifted;
    return outcome ? await([&] { return pending_starts(started); }) : outcome;
  }

  Result<std::string> pending_starts(const std::vector<const Service*>& started_ones) {
    Json services;
    if (const Status read = fetch(docker_, "/services?status=1", services); !read)
      return fail(read.error());
    if (const Status read = read_running(); !read) return fail(read.error());
    for (const Service* next : started_ones) {
      const Service& service = *next;
      if (!service.record.ran) continue;
      size_t wanted = 1;
      for (const Json& one : services)
        if (one["ID"] == service.id)
          wanted = std::max(wanted, one["ServiceStatus"].value("DesiredTasks", size_t{}));
      wanted -= std::min<size_t>(service.record.idle, wanted - 1);
      const auto started = [&](const Json& task) {
        const Json& state = field(task, {"Status", "State"});
        return text_at(task, "ServiceID") == service.id &&
               (state == "running" || state == "complete");
      };
      if (std::cmp_less(std::ranges::count_if(facts_.tasks, started), wanted))
        return "Swarm to start " + service.name + "; `docker service ps " + service.name +
               "` shows more";
    }
    return std::string();
  }

  Status go_back() {
    const auto each_marked = [&](const std::function<Status(const Service&)>& change) {
      return each_service([&](const Service& service) {
        return service.stage == Service::Stage::kUntouched ? Status{} : change(service);
      });
    };
    const auto restore = [&](const Service& service) {
      return set_spec(service, service.original);
    };
    std::set<std::string> old;
    const Status status = in_order({
        [&] { return replan(); },  // the question may have been open for long
        [&] { return check_refusals(); },
        [&] { return keep_anonymous_volumes(kith_, plan_.kept); },
        [&] { return each_node([&](const Node& node) { return mark_node(node, "", false); }); },
        [&] {
          announce("Stopping the services in kith.");
          return each_service([&](Service& service) { return stop_both(service); });
        },
        [&] { return old = old_containers(), await([&] { return pending_stops(); }); },
        [&] {
          (void)await([&] { return pending_removals(old); }, kQuietWait);
          remove_objects(true);  // Swarm may need their subnets
          return announce("Starting the services in Swarm."), open_nodes();
        },
        [&] { return start_in_swarm(); },
        // Twice, so that `docker service rollback` finds no mark.
        [&] {
          announce("Removing the import's labels and constraints from Swarm.");
          return each_marked([&](const Service& service) {
            const auto waits = [](const Json& task) { return text_at(task, "NodeID").empty(); };
            if (count_tasks(service, waits) == 0) return restore(service);
            return set_spec(service, renewing_pending(service.original, service));
          });
        },
        [&] { return each_marked(restore); },
        [&] { return remove_objects(false), mark_secrets(false); },
        [&] {
          return each_node([&](const Node& node) {
            return update_spec(docker_, "/nodes/" + node.id, [&](Json& spec) {
              spec["Availability"] = node.availability;
              spec["Labels"].erase(kMarkLabel);
            });
          });
        },
    });
    if (status) announce("Swarm runs the services again.");
    return status;
  }

  const AgentClient& kith_;
  const AgentClient docker_;
  const ImportChoice& choice_;
  Facts facts_;
  Plan plan_;
  std::map<std::string, std::string> logins_;  ///< by service
};

}  // namespace
}  // namespace kith::swarm

int kith::import_swarm(const AgentClient& agent, const ImportChoice& choice) {
  const auto status = ask_json(agent, "/kith/v1/status");
  if (!status) return fail_with(status.error());
  const auto host = ask_json(agent, "/kith/v1/nodes/" + text_at(*status, "node_id") + "/host");
  if (!host) return fail_with(host.error());
  if (!host->contains("docker_socket"))
    return fail_with(version_mismatch(text_at(*status, "version")));
  const std::string socket = text_at(*host, "docker_socket");
  if (socket.empty())
    return fail_with("this host has no Docker. Run the command on a Swarm manager");
  return swarm::Importer(agent, socket, choice).run();
}

std::string kith::unfinished_import(const AgentClient& agent, const std::string& node) {
  const std::string socket = text_at(
      ask_json(agent, "/kith/v1/nodes/" + node + "/host").value_or(Json()), "docker_socket");
  if (socket.empty()) return {};
  const auto answer = AgentClient(socket).ask("GET", "/nodes", {}, std::chrono::seconds(1));
  for (const Json& one : parse_json(answer.value_or("[]")).value_or(Json()))
    if (const Json& labels = field(one, {"Spec", "Labels"});
        labels.contains(swarm::kMarkLabel) && !labels.contains(swarm::kDoneLabel))
      return "`kith import swarm` has not finished, so services may run in neither cluster. Unless "
             "it is still running, run it again, or go back to Swarm with `kith import swarm "
             "--undo`";
  return {};
}
