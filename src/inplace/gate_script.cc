#include "inplace/gate_script.h"

#include <algorithm>

#include "base/json.h"
#include "base/shell_word.h"

namespace kith::inplace {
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

unit() {
  files=$run/$1 refusal=$2
  shift 2
  case $verb in
    create | restore)
      grep -qsF "$@" "$record" "$bundle/config.json" || return 0
      grep -qsF -e '"io.kith.task":' -e '"io.kith.restic":' "$record" && return 0
      if [ -e "$files/permit" ]; then
        [ -e "$files/live/$id" ] && return 0
        true >"$files/fresh/$id" && true >"$files/live/$id" && return 0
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

/// As Go's encoder writes it, without the quotes.
std::string go_text(const std::string& text) {
  const std::string quoted = dump(Json(text));
  std::string out;
  for (const char c : quoted.substr(1, quoted.size() - 2))
    out += c == '<' ? "\\u003c" : c == '>' ? "\\u003e" : c == '&' ? "\\u0026" : std::string(1, c);
  return out;
}

std::string gate_patterns(const GateRule& rule) {
  std::string out;
  const auto add = [&](const char* before, const std::string& text, const char* after) {
    out += " \\\n  -e " + shell_word(before + go_text(text) + after);
  };
  for (const std::string& name : rule.projects)
    add(R"("com.docker.compose.project":")", name, "\"");
  for (const std::string& name : rule.names) add(R"("Name":"/)", name, "\"");
  for (const StorageItem& item : rule.items)
    if (item.kind == StorageItem::Kind::kVolume)
      add("/volumes/", item.name, "/_data");
    else
      for (const char* end : {"\"", "/"}) add(R"("source":")", item.name, end);
  return out;
}

}  // namespace

bool GateRule::matches(const Observed& container) const {
  const auto copied = [&](const auto& mount) {
    return std::ranges::any_of(items, [&](const auto& item) { return lies_in(mount.first, item); });
  };
  return container.kind != Observed::Kind::kOfKith &&
         ((!container.service.empty() && projects.contains(container.project)) ||
          names.contains(container.name) || std::ranges::any_of(container.mounts, copied));
}

std::string gate_script(const std::vector<GateRule>& rules, const std::string& docker_root,
                        const std::string& run) {
  std::string out = std::string(kGateHead) +
                    ": a protected container starts only on the host that has its newest data.\n"
                    "# The agent writes this file. Without it, Docker starts every container.\n"
                    "run=" +
                    shell_word(run) + " docker=" + shell_word(docker_root) + " canary=" + kCanary +
                    " holds=" + shell_word(dump(Json(kCanaryRefused))) + "\n";
  out += kGateBody;
  for (const GateRule& rule : rules)
    if (const std::string patterns = gate_patterns(rule); !patterns.empty())
      out += "unit " + shell_word(rule.unit) + " " +
             shell_word(dump(Json("kith: " + rule.refusal))) + patterns + "\n";
  return out.append(kGateEnd);
}

}  // namespace kith::inplace
