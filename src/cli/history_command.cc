#include "base/json.h"
#include "base/size_text.h"
#include "base/write_loss.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"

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

/// To the minute, however long it is.
std::string total_span(int64_t ms) {
  const int64_t minutes = (ms + 59'999) / 60'000;
  if (minutes <= 120) return outage_span(ms);
  return std::to_string(minutes / 60) + " h " + std::to_string(minutes % 60) + " min";
}

std::string total_text(const Json& total) {
  const int64_t down = count_at(total, "down_ms");
  const int64_t planned = count_at(total, "planned_ms");
  if (down == 0) return "none";
  return total_span(down) + (field(total, {"at_least"}) == true ? " or longer" : "") + " in " +
         counted(static_cast<size_t>(count_at(total, "incidents")), "incident") +
         (planned == 0      ? ""
          : planned == down ? ", all planned"
                            : ", with " + total_span(planned) + " planned") +
         (field(total, {"lasts"}) == true ? ". An outage is not over yet" : "");
}

}  // namespace

int show_history(const AgentClient& agent, const std::string& name, const std::string& since,
                 Format format) {
  std::string query = "?name=" + percent_encode(name);
  std::string period = "in the last year";
  if (!since.empty()) {
    const auto from = parse_restore_time(since, read_now().wall, "--since");
    if (!from) return fail_with(from.error());
    query += "&since=" + std::to_string(std::max<int64_t>(from->ms / 1000, 0));
    period = "since " + local_time_text(*from);
  }
  // An agent of 0.6.0 has no total, and would ignore the selection.
  const auto total = ask_json(agent, "/kith/v1/downtime" + query);
  if (!total && (!unknown_route(total.error()) || !name.empty() || !since.empty()))
    return fail_with(total.error());
  const auto incidents = ask_list(agent, "/kith/v1/history" + query);
  if (!incidents) return fail_with(incidents.error());
  if (format == Format::kJson) return report_json(*incidents);
  const std::string of = name.empty() ? "" : "of " + name + " ";
  if (incidents->empty()) print("No incident " + of + "was recorded " + period + ".\n");
  for (const Json& incident : *incidents) print_incident(incident, format);
  if (total && !incidents->empty())
    print("Total downtime " + of + period + ": " + total_text(*total) + ".\n");
  return 0;
}

}  // namespace kith
