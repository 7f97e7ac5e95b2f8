#include "protected_host/gate_script.h"

#include <algorithm>

#include "base/json.h"
#include "base/shell_word.h"

namespace kith::protected_host {
namespace {

// A container is registered before the permit is read, and the permit is read again when it has a
// process. So the watchdog finds each one that has passed.
constexpr std::string_view kGateBody = R"(verb='' bundle='' log=/dev/stderr id='' patient='' runc=''
for word; do
  case $id in --bundle) bundle=$word ;; --log) log=$word ;; esac
  case $verb:$word in :create | :restore | :start | :exec) verb=$word ;; esac
  id=$word
done
record=$docker/containers/$id/config.v2.json

set -f
IFS=:
for folder in $PATH /usr/sbin /usr/bin; do
  [ -x "$folder/runc" ] && ! [ "$folder/runc" -ef "$0" ] && runc=$folder/runc && break
done
unset IFS

refuse() {
  printf '{"level":"error","msg":%s}\n' "$1" >>"$log"
  exit 1
}

needs() {
  [ -e "$files/open/$1" ] || shut=$1
  projects="$projects $1"
}
# While a project is synchronous, this waits until the voters know that it is not.
announce() {
  for project in $projects; do
    [ -e "$files/starts/$project" ] && echo >>"$files/starts/$project"
  done
  [ -e "$files/permit" ]
}
unit() {
  files=$run/$1 lasting=$run/definitions/../fresh/$1 refusal=$2 projects_of=$3 projects='' shut=''
  shift 3
  case $verb in
    create | restore)
      found=$(grep -ohsF "$@" "$record" "$bundle/config.json")
      [ "$found" ] || return 0
      grep -qsF -e '"io.kith.task":' -e '"io.kith.restic":' "$record" && return 0
      $projects_of
      [ "$shut" = /standby ] && refuse "$stray"
      if [ -e "$files/permit" ] && [ "$shut" ]; then
        refusal="\"kith: project $shut waits for its data. kith then starts it, and \`kith status\` says why it waits\""
      # First, because a fresh container stops the rounds for which replies wait.
      elif [ -e "$files/permit" ] && announce; then
        [ -e "$files/live/$id" ] && return 0
        for project in ${projects:-''}; do
          true >"$files/fresh/$id.$project" || shut=$project/
          # For the next boot, if it may be an update of its own project.
          case $found in *"project\":\"$project\""* | *"Name\":\"/$project\""*)
            [ -e "$files/owed/$id" ] || { true >"$lasting/$id.$project" && sync "$lasting/$id.$project"; } 2>/dev/null ;;
          esac
        done
        [ -z "$shut" ] && true >"$files/live/$id" && announce && return 0
      fi ;;
    start)
      [ -e "$files/live/$id" ] || [ -e "$files/live/$id.shut" ] || return 0
      [ -e "$files/permit" ] && return 0 ;;
    exec)
      [ -e "$files/live/$id" ] && [ -e "$files/permit" ] && [ -e "$run/exec-waits" ] && patient=yes
      return 0 ;;
    *) return 0 ;;
  esac
  mkdir -p "$files/refused" && true >"$files/refused/$id"
  refuse "$refusal"
}

if [ "$verb" = create ] && [ -e "$run/$canary" ] && grep -qsF "\"Name\":\"/$canary\"" "$record"; then
  "$runc" exec --help | grep -q ignore-paused && true >"$run/exec-waits"
  refuse "$holds"
fi

)";

constexpr const char* kStrayRefused =
    "kith: this container mounts a standby copy, because its folder has moved to another host. "
    "Leave that folder with `cd /`, and see `kith status`";

constexpr std::string_view kGateEnd = R"(
# A copy round freezes a container for milliseconds. That must not fail `docker exec`.
if [ "$patient" ]; then
  for word; do
    shift
    set -- "$@" "$word"
    [ "$patient:$word" = yes:exec ] && patient='' && set -- "$@" --ignore-paused
  done
fi
exec "$runc" "$@"
)";

// `$1` in the message is the service. A task can have Compose's labels from its image.
constexpr std::string_view kConvertedBegin = R"sh(
# Converted projects: kith runs these services.
label() {
  value=${labels#*\"com.docker.compose.$1\":\"}
  value=${value%%\"*}
}
converted() {
  [ "$1" = "$service" ] && { [ "$2" = "$directory" ] || [ "$2" -ef "$directory" ]; } || return 0
  [ -e "$run/$given_back$id" ] || refuse "\"kith: $1 is a service of kith, and this container would be a second instance. Use \`kith deploy\`, or \`kith eject\` first. If kith is broken and this host has the only instance and the newest data, remove $0\""
}
labels='' service=''
[ "$verb" = create ] && labels=$(grep -osE '"(com\.docker\.compose\.[a-z._]*|io\.kith\.task)":"[^"]*"' "$record")
case $labels in
  *'"io.kith.task":'*) ;;
  *'"com.docker.compose.oneoff":"False"'*)
    label project.working_dir && directory=$value
    label project && service=$value
    label service && service=$(echo "${service}_$value" | tr . -) ;;
esac
)sh";
constexpr std::string_view kConvertedEnd = "# End of converted projects\n";
/// The section goes before this, so that no unit registers a container that is then refused.
constexpr std::string_view kUnitFunction = "\nunit() {";

std::string converted_call(const std::string& service) {
  return "\nconverted " + shell_word(service) + " ";
}

/// As Go's encoder writes it, without the quotes.
std::string go_text(const std::string& text) {
  const std::string quoted = dump(Json(text));
  std::string out;
  for (const char c : quoted.substr(1, quoted.size() - 2))
    out += c == '<' ? "\\u003c" : c == '>' ? "\\u003e" : c == '&' ? "\\u0026" : std::string(1, c);
  return out;
}

using Patterns = std::set<std::string>;

/// What Docker's record and the bundle have, if a container mounts the item.
void add_patterns(const StorageItem& item, Patterns& out) {
  if (item.kind == StorageItem::Kind::kVolume)
    out.insert("/volumes/" + go_text(item.name) + "/_data");
  else
    for (const char* end : {"\"", "/"}) out.insert(R"("source":")" + go_text(item.name) + end);
}

/// By project. The last one is never open.
std::vector<std::pair<std::string, Patterns>> project_patterns(const GateRule& rule) {
  std::map<std::string, Patterns> projects;
  for (const std::string& name : rule.projects)
    projects[name].insert(R"("com.docker.compose.project":")" + go_text(name) + "\"");
  for (const std::string& name : rule.names)
    projects[name].insert(R"("Name":"/)" + go_text(name) + "\"");
  for (const auto& [name, items] : rule.data)
    for (const StorageItem& item : items) add_patterns(item, projects[name]);
  std::vector<std::pair<std::string, Patterns>> out(projects.begin(), projects.end());
  Patterns copies;
  for (const StorageItem& item : rule.items)
    if (item.kind == StorageItem::Kind::kPath)
      copies.insert(kStandbyCopyPrefix + go_text(item.name.substr(item.name.rfind('/') + 1)) +
                    "/copy");
  if (!copies.empty()) out.emplace_back("/standby", std::move(copies));
  return out;
}

/// One `grep` finds the patterns of all projects, and a function then tells whose they are.
std::string unit_call(const GateRule& rule, const std::string& function) {
  Patterns all;
  for (const StorageItem& item : rule.items) add_patterns(item, all);
  for (const std::string& id : rule.above) all.insert(R"("ID":")" + id + "\"");
  std::string out = function + "() {\n";
  for (const auto& [name, patterns] : project_patterns(rule)) {
    all.insert(patterns.begin(), patterns.end());
    std::string any;
    for (const std::string& one : patterns)
      any += (any.empty() ? "*" : " | *") + shell_word(one) + "*";
    out += "  case $found in " + any + ") needs " + shell_word(name) + " ;; esac\n";
  }
  out += "  :\n}\nunit " + shell_word(rule.unit) + " " +
         shell_word(dump(Json("kith: " + rule.refusal))) + " " + function;
  for (const std::string& one : all) out += " \\\n  -e " + shell_word(one);
  return all.empty() ? "" : out + "\n";
}

}  // namespace

void GateRule::add(const std::string& project, bool loose, const UnitProject& summary) {
  projects.insert(project);
  if (loose) names.insert(project);
  add_data(project, summary);
}

void GateRule::add_data(const std::string& project, const UnitProject& summary) {
  for (const StorageItem& item : summary.items) data[project].insert(item);
  for (const auto& [link, place] : summary.links)
    data[project].insert({StorageItem::Kind::kPath, link});
}

void GateRule::forget(const std::string& project) {
  projects.erase(project);
  names.erase(project);
  for (const StorageItem& item : data[project]) items.erase(item);
  data.erase(project);
}

namespace {

bool mounts_any(const Inspected& container, const std::set<StorageItem>& items) {
  return std::ranges::any_of(container.mounts, [&](const auto& mount) {
    return std::ranges::any_of(items, [&](const auto& item) { return lies_in(mount.first, item); });
  });
}

}  // namespace

std::set<std::string> GateRule::projects_of(const Inspected& container) const {
  std::set<std::string> out;
  if (!container.service.empty() && projects.contains(container.project))
    out.insert(container.project);
  if (names.contains(container.name)) out.insert(container.name);
  for (const auto& [project, own] : data)
    if (mounts_any(container, own)) out.insert(project);
  return out;
}

bool GateRule::matches(const Inspected& container) const {
  return container.kind != Inspected::Kind::kOfKith &&
         (above.contains(container.id) || mounts_any(container, items) ||
          !projects_of(container).empty());
}

std::string gate_script(const std::vector<GateRule>& rules, const std::string& docker_root,
                        const std::string& run) {
  std::string out = std::string(kGateHead) +
                    ": a protected container starts only on the host that has its newest data.\n"
                    "# The agent writes this file. Without it, Docker starts every container.\n"
                    "run=" +
                    shell_word(run) + " docker=" + shell_word(docker_root) + " canary=" + kCanary +
                    " holds=" + shell_word(dump(Json(kCanaryRefused))) +
                    "\nstray=" + shell_word(dump(Json(kStrayRefused))) + "\n";
  out += kGateBody;
  for (size_t i = 0; i < rules.size(); ++i)
    out += unit_call(rules[i], "projects" + std::to_string(i));
  return out.append(kGateEnd);
}

bool guards_a_unit(const std::string& script) {
  return script.find("\nunit ") != std::string::npos;
}

std::string converted_section(const ConvertedServices& services) {
  if (services.empty()) return {};
  std::string out = std::string(kConvertedBegin) + "given_back=" + kGivenBack;
  for (const auto& [service, directory] : services) {
    // `label` ends a value at its first quote, even at an escaped one.
    const std::string text = go_text(directory);
    out += converted_call(service) + shell_word(text.substr(0, text.find('"')));
  }
  return out.append("\n").append(kConvertedEnd);
}

std::string converted_section_in(const std::string& script) {
  const size_t begin = script.find("\n# Converted projects");
  const size_t end = script.rfind(kConvertedEnd);
  if (begin == std::string::npos || end == std::string::npos) return {};
  return script.substr(begin, end + kConvertedEnd.size() - begin);
}

std::string with_converted_section(std::string script, const std::string& section) {
  if (section.empty() && !guards_a_unit(script)) return {};
  if (const std::string old = converted_section_in(script); !old.empty())
    script.erase(script.find(old), old.size());
  if (const size_t at = script.find(kUnitFunction); at != std::string::npos)
    script.insert(at, section);
  return script;
}

bool guards_service(const std::string& script, const std::string& service) {
  return script.find(converted_call(service)) != std::string::npos;
}

}  // namespace kith::protected_host
