#pragma once

// Shared by the commands that report on the cluster.

#include <array>
#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

/// Of a sentence that may end with a command.
constexpr size_t kWarningWidth = 1000;
/// Worst first.
inline constexpr std::array<const char*, 8> kServiceStates = {
    "down", "degraded", "updating", "starting", "up", "scheduled", "completed", "stopped"};

/// Prints the error, and returns the exit status.
/// An error `of_file` begins with its file and line, and gets no prefix.
int fail_with(const Error& error, bool of_file = false);
int fail_with(const std::string& message);
int report_json(const Json& json);

/// Text from a spec, Docker or another host, made safe for one line and put into the owner's
/// words. It is cut to `width` characters unless `format` is kFullTable.
[[nodiscard]] std::string one_line(const std::string& text, size_t width, Format format);
/// Unless it is empty, or `to` has it already.
void add_sentence(std::string& to, const std::string& sentence);
/// `1 service`, `2 services`
[[nodiscard]] std::string counted(size_t count, const std::string& noun);
/// `3 h ago`, `in 5 min`, or `otherwise` if `time` is null.
[[nodiscard]] std::string from_now(const Json& time, const char* otherwise = "-");
/// Of a JSON list of strings.
[[nodiscard]] std::vector<std::string> strings_in(const Json& list);

/// GET /kith/v1/health.
[[nodiscard]] Result<Json> ask_health(const AgentClient& agent, bool survival);
/// Of one element of that list: it is down or degraded.
[[nodiscard]] bool has_problem(const Json& service);
/// `1/2`
[[nodiscard]] std::string replicas_text(const Json& service);

/// GET /kith/v1/unattended. Null from an agent before 0.3.0.
[[nodiscard]] Result<Json> ask_unattended(const AgentClient& agent);
/// One of its `problems`, with the end of what the program printed.
[[nodiscard]] std::string problem_text(const Json& problem);

/// How long a host may take to list its containers.
constexpr const char* kQuickSurvey = "1s";
constexpr const char* kThoroughSurvey = "5s";
/// GET /kith/v1/storage/writers. Null from an agent before 0.3.0.
[[nodiscard]] Result<Json> ask_outside_writers(const AgentClient& agent, const char* wait);

}  // namespace kith
