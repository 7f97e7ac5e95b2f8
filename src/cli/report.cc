#include "cli/report.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/loop.h"
#include "report/answers.h"

namespace kith {

int fail_with(const Error& error, bool of_file) {
  print_err("%s%s\n", of_file ? "" : "kith: ", error.message.c_str());
  return 1;
}

int fail_with(const std::string& message) {
  print_err("kith: %s\n", message.c_str());
  return 1;
}

Result<Json> ask_unattended(const AgentClient& agent) {
  auto state = ask_json(agent, "/kith/v1/unattended");
  if (!state && unknown_route(state.error())) return Json();
  return state;
}

std::string problem_text(const Json& problem) {
  constexpr size_t kOutputWidth = 300;
  const auto symptom = answer_from<SymptomAnswer>(problem);
  std::string output = symptom.output;
  output.erase(output.find_last_not_of(" \r\n") + 1);
  output.erase(0, output.rfind('\n') + 1);
  return symptom.text +
         (output.empty() ? "" : " (" + one_line(output, kOutputWidth, Format::kTable) + ")");
}

Result<Json> ask_outside_writers(const AgentClient& agent, const char* wait) {
  const auto found = ask_json(agent, std::string("/kith/v1/storage/writers?wait=") + wait);
  return !found && unknown_route(found.error()) ? Result<Json>(Json()) : found;
}

int report_json(const Json& json) {
  print(json.dump(2, ' ', false, Json::error_handler_t::replace) + "\n");
  return 0;
}

std::string one_line(const std::string& text, size_t width, Format format) {
  const std::string escaped = escape_controls(text);
  return format == Format::kFullTable ? escaped : shortened(escaped, width);
}

void add_sentence(std::string& to, const std::string& sentence) {
  if (sentence.empty() || to.find(sentence) != std::string::npos) return;
  to += (to.empty() ? "" : to.ends_with('.') ? " " : ". ") + sentence;
}

std::string counted(size_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string from_now(const Json& time, const char* otherwise) {
  constexpr int64_t kCenturyMs = 100LL * 365 * 24 * 3600 * 1000;  // a wrong clock must not overflow
  const auto at = parse_time(text_of(&time), {});
  if (!at) return otherwise;
  const std::chrono::milliseconds ahead(
      std::clamp(at->ms - read_now().wall.ms, -kCenturyMs, kCenturyMs));
  return ahead.count() > 0 ? "in " + span_text(ahead) : span_text(-ahead) + " ago";
}

std::vector<std::string> strings_in(const Json& list) {
  std::vector<std::string> out;
  for (const Json& one : list) out.push_back(text_of(&one));
  return out;
}

Result<Json> ask_health(const AgentClient& agent, bool survival) {
  return ask_list(agent, survival ? "/kith/v1/health" : "/kith/v1/health?survival=0");
}

bool has_problem(const Json& service) {
  const std::string state = text_at(service, "state");
  return state == "down" || state == "degraded";
}

std::string replicas_text(const Json& service) {
  return dump(field(service, {"running"})) + "/" + dump(field(service, {"desired"}));
}

}  // namespace kith
