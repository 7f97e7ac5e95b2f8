#include "base/json.h"
#include "base/size_text.h"
#include "base/write_loss.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/table.h"
#include "cli/terminal.h"

namespace kith {
namespace {

/// To the second for ten minutes.
std::string outage_span(int64_t ms) {
  return ms < 600'000 ? std::to_string((ms + 999) / 1000) + " s"
                      : span_text(std::chrono::milliseconds(ms));
}

std::string downtime_text(const Json& outage) {
  if (field(outage, {"down_ms"}).is_null()) return "still down";
  if (count_at(outage, "down_ms") == 0) return "-";
  return outage_span(count_at(outage, "down_ms")) +
         (field(outage, {"at_least"}) == true ? " or longer" : "");
}

/// An agent of 0.6.0 has no `loss`.
WriteLoss loss_in(const Json& outage) {
  if (field(outage, {"lost_ms"}).is_number())
    return WriteLoss::at_most(count_at(outage, "lost_ms"), field(outage, {"no_commit"}) == true);
  return WriteLoss::of({}, text(outage, "loss") == WriteLoss::none().code());
}

void print_incident(const Json& incident, Format format) {
  const int64_t began = count_at(incident, "began_ms");
  const bool lasts = field(incident, {"ended_ms"}).is_null();
  const int64_t length = count_at(incident, "ended_ms") - began;
  print(local_time_text({began}) +
        (lasts         ? ", not over yet"
         : length == 0 ? ""
                       : ", for " + outage_span(length)) +
        (field(incident, {"planned"}) == true ? ", planned" : "") + "\n  " +
        one_line(text(incident, "summary"), kWarningWidth, format) + "\n");
  const Json& outages = field(incident, {"outages"});
  Table table({"NAME", "DOWN FOR", "CAME BACK ON", "WRITES LOST"});
  for (const Json& one : outages)
    table.add({text(one, "name"), downtime_text(one),
               text(one, "ran_on").empty() ? "-" : text(one, "ran_on"), loss_in(one).text()});
  print(outages.empty() ? "\n" : table.indented());
}

}  // namespace

int show_history(const AgentClient& agent, Format format) {
  const auto incidents = ask_list(agent, "/kith/v1/history");
  if (!incidents) return fail_with(incidents.error());
  if (format == Format::kJson) return report_json(*incidents);
  if (incidents->empty()) print("No incident was recorded in the last year.\n");
  for (const Json& incident : *incidents) print_incident(incident, format);
  return 0;
}

}  // namespace kith
