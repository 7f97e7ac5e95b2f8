#include "probes/comparisons.h"

#include <utility>

#include "cluster/cluster_storage.h"
#include "state/copies_json.h"

namespace kith {
namespace {

struct ComparisonRequest {
  std::vector<CopyComparison> copies = {};
};
struct ComparisonAnswer {
  Differences differences = {};
};

}  // namespace

KITH_JSON(CopyComparison, item, source, source_name)

namespace {
KITH_JSON(ComparisonRequest, copies)
KITH_JSON(ComparisonAnswer, differences)
}  // namespace

Result<std::vector<CopyComparison>> comparisons_from_json(std::string_view json) {
  auto request = from_json_text<ComparisonRequest>(json, "the body");
  if (!request) return fail(request.error());
  return std::move(request->copies);
}

std::string differences_json(const Differences& found) {
  return json_text(ComparisonAnswer{found});
}

Comparisons::Comparisons(Loop& loop, Cluster& cluster, const Wanted& wanted,
                         std::function<void(Found)> done)
    : hosts_(wanted.size()), done_(std::move(done)) {
  for (const auto& [id, list] : wanted) {
    if (id == cluster.self()) {
      cluster.storage()->compare_copies(
          list, guard_([this, holder = id](Differences own) { answered(holder, std::move(own)); }));
      continue;
    }
    const auto take = [this, holder = id, copies = list](const Result<HttpResponse>& response) {
      const auto body = body_or_error(response);
      const auto answer =
          body ? from_json_text<ComparisonAnswer>(*body, "its answer") : fail(body.error());
      Differences found = answer ? answer->differences : Differences{};
      for (const CopyComparison& one : copies)
        found.try_emplace(one.item, not_compared("its host", answer ? Error{} : answer.error()));
      answered(holder, std::move(found));
    };
    calls_.push_back(client_of_host(loop, cluster, id)
                         .request(json_request("POST", "/kith/v1/storage/compare",
                                               json_text(ComparisonRequest{list})),
                                  {.timeout = kPatience}, take));
  }
}

void Comparisons::answered(const NodeId& holder, Differences found) {
  found_[holder] = std::move(found);
  if (found_.size() == hosts_) std::exchange(done_, {})(std::move(found_));
}

}  // namespace kith
