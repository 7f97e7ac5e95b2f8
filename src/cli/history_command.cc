#include <array>
#include <ctime>

#include "base/json_path.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"

namespace kith {
namespace {

std::string local_time_text(int64_t ms) {
  const auto seconds = static_cast<std::time_t>(ms / 1000);
  std::tm parts{};
  localtime_r(&seconds, &parts);
  std::array<char, 64> out{};
  return {out.data(), std::strftime(out.data(), out.size(), "%F %T %Z", &parts)};
}

int64_t ms_at(const Json& object, const char* key) {
  const Json& value = field(object, {key});
  return value.is_number_integer() ? value.get<int64_t>() : 0;
}

/// To the second for ten minutes.
std::string outage_span(int64_t ms) {
  return ms < 600'000 ? std::to_string((ms + 999) / 1000) + " s"
                      : span_text(std::chrono::milliseconds(ms));
}

void print_incident(const Json& incident, Format format) {
  const int64_t began = ms_at(incident, "began_ms");
  const bool lasts = field(incident, {"ended_ms"}).is_null();
  const int64_t length = ms_at(incident, "ended_ms") - began;
  print(local_time_text(began) +
        (lasts         ? ", not over yet"
         : length == 0 ? ""
                       : ", for " + outage_span(length)) +
        (field(incident, {"planned"}) == true ? ", planned" : "") + "\n  " +
        one_line(text(incident, "summary"), kWarningWidth, format) + "\n");
  const Json& outages = field(incident, {"outages"});
  Table table({"NAME", "DOWN FOR", "CAME BACK ON", "WRITES LOST"});
  for (const Json& one : outages)
    table.add(
        {text(one, "name"),
         field(one, {"down_ms"}).is_null()
             ? "still down"
             : outage_span(ms_at(one, "down_ms")) +
                   (field(one, {"at_least"}) == true ? " or longer" : ""),
         text(one, "ran_on").empty() ? "-" : text(one, "ran_on"),
         field(one, {"lost_ms"}).is_null() ? "-" : "up to " + outage_span(ms_at(one, "lost_ms"))});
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
