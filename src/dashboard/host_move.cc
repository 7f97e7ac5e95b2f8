#include "dashboard/host_move.h"

#include <algorithm>
#include <utility>

#include "api/lookup.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "dashboard/shared_answers.h"
#include "projects/operations/operation.h"
#include "state/in_place.h"

namespace kith {

KITH_FIELDS(MovePreview, warnings, leaves, discards, version)

std::string to_json(const MovePreview& preview) {
  return dump(json_fields::write(preview));
}

MovePreview move_preview_from(const std::string& answer, const std::string& to) {
  const Json json = parse_json(answer).value_or(Json());
  std::string discarded = text_at(json, "discards");
  std::map<std::string, std::string> stays;
  std::vector<std::string> displaced;
  json_fields::read(field(json, {"stays"}), stays);
  json_fields::read(field(json, {"displaces"}), displaced);

  MovePreview out{.discards = !discarded.empty()};
  Json accepted = Json::array({to, discarded, displaced});
  if (const Json& age = field(json, {"age_ms"}); out.discards && age.is_number_integer())
    discarded += " The copy on " + to + " was last updated " +
                 span_text(std::chrono::milliseconds(age.get<int64_t>())) + " ago.";
  if (out.discards) out.warnings.push_back(discarded);
  for (const auto& [project, sentence] : stays) {
    accepted.push_back(project);
    out.warnings.push_back(sentence + ".");
  }
  if (!displaced.empty())
    out.warnings.push_back(to + " has files of its own in " + listed(displaced) +
                           ". They become kept data, which `kith volume prune --dry-run` lists.");
  if (const std::string link = text_at(json, "unlinked"); !link.empty()) {
    accepted.push_back(link);
    out.warnings.push_back(link);
  }
  out.version = etag_of(dump(accepted));
  std::erase(out.version, '"');
  return out;
}

void plan_host_move(const Cluster& cluster, AgentCalls& calls, const std::string& name,
                    const std::string& to, std::function<void(Answer<HostMove>)> done) {
  static constexpr Duration kPreviewTimeout = std::chrono::seconds(10);
  const std::string service = HostUnit{name}.service();
  if (std::ranges::none_of(cluster.services_matching(service), [&](const ServiceEntry& one) {
        return one.doc.name == service && one.doc.spec.labels.contains(kInPlaceLabel);
      }))
    return done(refuse(404, "'" + name + "' is not a protected host"));
  const auto nodes = cluster.nodes();
  const auto node = find_node(nodes, to);
  if (!node) return done(tl::unexpected(node.error()));
  const NodeView& target = (*node)->view;
  const Operation move{.project = name,
                       .kind = Operation::Kind::kMove,
                       .of_host = true,
                       .patience = std::chrono::minutes(10),
                       .move = {.to = target.id, .to_name = target.name}};
  const std::string preview =
      "/kith/v1/move/preview?slot=" + service + ".1&to=" + target.id.docker_id();
  const auto previewed = [&calls, self = cluster.self(), preview, move,
                          tell = std::move(done)](const Answer<std::string>& answer) {
    if (!answer) return tell(tl::unexpected(answer.error()));
    Operation leaving = move;
    std::string with_leaves = preview;
    for (const std::string& project : texts_at(parse_json(*answer).value_or(Json()), "unfit")) {
      leaving.move.leaves.insert(project);
      with_leaves += "&leave=" + percent_encode(project);
    }
    const auto planned = [leaving, tell](const Answer<std::string>& last) {
      if (!last) return tell(tl::unexpected(last.error()));
      HostMove plan{move_preview_from(*last, leaving.move.to_name), to_json(leaving) + "\n"};
      plan.preview.leaves = {leaving.move.leaves.begin(), leaving.move.leaves.end()};
      tell(std::move(plan));
    };
    if (leaving.move.leaves.empty()) return planned(answer);
    calls.ask(self, {"GET", with_leaves, {}, {}}, kPreviewTimeout, planned);
  };
  calls.ask(cluster.self(), {"GET", preview, {}, {}}, kPreviewTimeout, previewed);
}

}  // namespace kith
