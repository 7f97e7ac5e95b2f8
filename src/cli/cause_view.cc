#include "cli/cause_view.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "cli/host_view.h"
#include "cli/report.h"
#include "cli/table.h"

namespace kith {
namespace {

bool is_host_failure(const FaultAnswer& fault) {
  return fault.code == "host_down" || fault.code == "host_left" || fault.code == "docker_down";
}

bool lists(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) != 0;
}

template <class Test>
const FaultAnswer* first_cause(const std::vector<FaultAnswer>& causes, const Test& test) {
  const auto at = std::ranges::find_if(causes, test);
  return at == causes.end() ? nullptr : &*at;
}

/// For an agent of 0.4.0, which gives no ProtectedHost. Empty if the project stays behind.
std::string state_in_place(const Json& project) {
  std::string protection = text_at(project, "protection");
  if (protection == "down" || protection == "stopped") return protection;
  for (const Json& objection : field(project, {"objections"}))
    if (text_at(objection, "code") == "service_starting") return "starting";
  if (protection == "off") return "";
  const Json& not_up = field(project, {"not_up"});
  for (const Json& why : not_up)
    if (why != "stopped") return "degraded";
  return not_up.size() == field(project, {"containers"}).size() ? "stopped" : "up";
}

bool is_stateless(const Json& project) {
  return field(project, {"stateless"}) == true;
}

/// Of a project's worst service. Empty if no forecast is known.
std::string survival_note(const Json& project, const Json& services) {
  const std::vector<std::string> members = strings_in(field(project, {"services"}));
  std::set<std::string> found;
  for (const Json& service : services)
    if (lists(members, text_at(service, "name")) &&
        (text_at(service, "survival") != "unknown" || !text_at(service, "survival_reason").empty()))
      found.insert(text_at(service, "survival"));
  const std::string loss = " the loss of a host";
  if (found.contains("no") || found.contains("loses_data")) return "Would not survive" + loss;
  if (found.contains("unknown")) return "May not survive" + loss;
  return found.contains("yes") || found.contains("degraded") ? "Survives" + loss : "";
}

}  // namespace

bool is_fault_in_place(const Json& objection) {
  const std::string code = text_at(objection, "code");
  return code == "project_behind" || code == "container_down" || code == "container_failing" ||
         code == "project_left" || code == "project_held";
}

CauseView::CauseView(const Json& faults, const Json& projects, const Json& services,
                     std::vector<ProtectedHost> hosts, Format format)
    : format_(format), hosts_(std::move(hosts)) {
  for (const FaultAnswer& fault : answers_from<FaultAnswer>(faults))
    // A host that has returned keeps its key while its copies catch up.
    if (is_host_failure(fault) || (fault.key.starts_with("host/") && fault.projects.size() > 1))
      causes_.push_back(fault);
    else
      for (const SymptomAnswer& symptom : fault.symptoms) other_symptoms_ += symptom.text + "\n";
  const bool data = !std::all_of(projects.begin(), projects.end(), is_stateless);
  const auto columns = [&](std::vector<std::string> row) {
    return data ? row : std::vector{row[0], row[1], row[3], row[5]};
  };
  Table table(columns({"PROJECT", "STATE", "PROTECTION", "HOST", "STANDBY", "NOTE"}));
  for (const Json& project : projects) table.add(columns(row_of(project, services)));
  if (!projects.empty()) shown_ = table_ = table.indented();
  for (const ProtectedHost& host : hosts_) shown_ += host.story + host_table(host, format);
}

std::string CauseView::headline(const FaultAnswer& cause, bool fix) const {
  std::string out;
  std::vector<std::string> projects = cause.projects;
  for (const ProtectedHost& host : hosts_)
    if (is_host_failure(cause) && host.lost_host == cause.host) {
      add_sentence(out, host.story);
      std::erase_if(projects, [&](const auto& name) {
        return host_with({&host, 1}, name) != nullptr;
      });
    }
  if (out.empty()) out = cause.title;
  for (std::string& name : projects) name = project_subject(hosts_, name).text();
  if (!projects.empty())
    add_sentence(out, "This affects " + (projects.size() > 3 ? counted(projects.size(), "project")
                                                             : listed(projects)));
  if (fix && !cause.symptoms.empty()) add_sentence(out, cause.symptoms.front().text);
  return out;
}

bool CauseView::tells(const ProtectedHost& host) const {
  return !host.lost_host.empty() && of_failed_host(host.lost_host) != nullptr;
}

bool CauseView::is_protected_host(const std::string& project) const {
  return project_subject(hosts_, project).is_host();
}

const FaultAnswer* CauseView::of_failed_host(const std::string& name) const {
  return first_cause(
      causes_, [&](const FaultAnswer& one) { return is_host_failure(one) && one.host == name; });
}

const FaultAnswer* CauseView::of_service(const std::string& name) const {
  return first_cause(causes_, [&](const FaultAnswer& one) { return lists(one.services, name); });
}

const FaultAnswer* CauseView::of_warning(const std::string& warning) const {
  const auto is_it = [&](const SymptomAnswer& symptom) {
    const std::string& service = symptom.service;
    const std::string& words = symptom.text;
    // The members of a group share the symptom of their wait.
    return !service.empty() &&
           warning.ends_with(words.starts_with(service) ? words.substr(service.size()) : words);
  };
  return first_cause(
      causes_, [&](const FaultAnswer& one) { return std::ranges::any_of(one.symptoms, is_it); });
}

const FaultAnswer* CauseView::of_risk(const std::string& project, const std::string& risk) const {
  if (other_symptoms_.find(risk) != std::string::npos) return nullptr;
  return first_cause(causes_, [&](const FaultAnswer& one) { return lists(one.projects, project); });
}

bool CauseView::adds_command(const std::string& sentence) {
  const size_t first = sentence.find('`');
  if (first == std::string::npos) return false;
  const std::string commands = sentence.substr(first, sentence.rfind('`') + 1 - first);
  if (shown_.find(commands) != std::string::npos) return false;
  shown_ += commands;
  return true;
}

bool CauseView::adds_service(const Json& service) {
  return adds_command(text_at(service, "reason")) || table_.empty() ||
         text_at(service, "stack").empty();
}

std::vector<std::string> CauseView::row_of(const Json& project, const Json& services) const {
  const auto* state = kServiceStates.end();
  std::set<std::string> hosts;
  std::string trouble;
  for (const Json& service : services) {
    const std::string name = text_at(service, "name");
    if (!lists(strings_in(field(project, {"services"})), name) &&
        (field(project, {"containers"}).empty() ||
         text_at(project, "unit") != text_at(service, "stack")))
      continue;
    state = std::min(state, std::ranges::find(kServiceStates, text_at(service, "state")));
    for (const Json& host : field(service, {"hosts"})) hosts.insert(text_of(&host));
    const std::string reason = text_at(service, "reason");
    if (of_service(name) != nullptr && trouble.find('`') == std::string::npos &&
        (trouble.empty() || reason.find('`') != std::string::npos))
      trouble = reason.starts_with(name + ".1 ") ? name + reason.substr(name.size() + 2) : reason;
  }
  if (!text_at(project, "unit").empty())
    state = std::ranges::find(kServiceStates, state_in_place(project));
  if (const std::string primary = text_at(project, "primary"); !primary.empty()) hosts = {primary};
  const bool left = text_at(project, "fate") == "left";
  if (left) hosts = {text_at(project, "data_on")};
  std::string protection = text_at(project, "protection");
  std::ranges::replace(protection, '_', ' ');
  std::string note = note_on(project, trouble);
  if (is_stateless(project)) {
    protection = "stateless";
    if (const std::string survival = survival_note(project, services);
        !survival.empty() && state != kServiceStates.end() && std::string_view(*state) != "down")
      add_sentence(note, survival);
  }
  const auto cell = [](const std::string& text) { return text.empty() ? "-" : text; };
  return {text_at(project, "name"),
          state == kServiceStates.end() ? "-" : *state,
          protection == "down" || protection == "stopped" ? "-" : protection,
          cell(listed({hosts.begin(), hosts.end()})),
          cell(left ? "" : listed(strings_in(field(project, {"standbys"})))),
          note};
}

/// `trouble`: why a service of it waits for a failed host.
std::string CauseView::note_on(const Json& project, const std::string& trouble) const {
  const std::string unit = text_at(project, "unit");
  const std::string name = unit.empty() ? text_at(project, "name") : unit;
  std::string out;
  const auto add = [&](const std::string& sentence, const std::string& before = {}) {
    if (!sentence.empty()) add_sentence(out, before + one_line(sentence, kWarningWidth, format_));
  };
  const Json& operation = field(project, {"operation"});
  if (const std::string state = text_at(operation, "state");
      state == "running" || state == "undoing")
    add(text_at(operation, "summary"));
  add(trouble);
  add(text_at(project, "behind"), "Not protected. ");
  if (text_at(project, "protection") == "manual") add(text_at(project, "summary"));
  for (const Json& objection : field(project, {"objections"})) {
    const std::string code = text_at(objection, "code");
    if (code == "service_down" || code == "service_degraded") continue;  // the service says why
    if (code == "project_behind") continue;
    const FaultAnswer* cause = of_risk(name, text_at(objection, "text"));
    if (cause == nullptr || !is_host_failure(*cause))
      add(text_at(objection, "text"));
    else if (trouble.empty())
      add(cause->title);
  }
  std::vector<std::string> stopped;
  for (const auto& container : field(project, {"not_up"}).items())
    if (container.value() == "stopped") stopped.push_back(container.key());
  if (state_in_place(project) == "up" || state_in_place(project) == "degraded")
    add(listed(stopped), "Not running: ");
  if (const auto sync = sync_answer_from(field(project, {"sync"})))
    add(sync->synchronous ? "Synchronous" : sync->remark(text_at(project, "protection")));
  add(text_at(project, "address"), "Address ");
  add(listed(strings_in(field(project, {"shares_with"}))), "Fails over together with ");
  add(listed(strings_in(field(project, {"excluded"}))), "Not copied: ");
  return out;
}

}  // namespace kith
