// `kith key ...`

#include <chrono>
#include <cstdio>
#include <fstream>
#include <sstream>
#include <thread>

#include "base/json.h"
#include "cli/commands.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr auto kKeyPoll = std::chrono::milliseconds(200);
constexpr int kLooksForPrimary = 150;  ///< 30 s
constexpr int kLooksForEnd = 15;       ///< 3 s of them with it as the primary

std::string names(const Json& list) {
  std::string out;
  for (const Json& name : list) out += (out.empty() ? "" : ", ") + text_of(&name);
  return out;
}

Result<Json> keys_of(const AgentClient& agent) {
  return ask_list(agent, "/kith/v1/keys");
}

/// The id the agent answered with, printed; or the exit status of its refusal.
int print_id(const Result<std::string>& answer) {
  if (!answer) return fail_with(answer.error());
  const auto json = parse_json(*answer);
  if (!json) return fail_with(json.error());
  print_out("%s\n", text_of(member(*json, "id")).c_str());
  return 0;
}

std::string use_of(const Json& key) {
  if (key["primary"] == true) return "primary";
  if (key["next"] == true) return "next";
  return key["leaving"] == true ? "leaving" : "reads";
}

/// How far a rotation to key `id` has come.
struct KeyProgress {
  bool primary = false;
  bool alone = false;     ///< no other key is on its way out
  std::string lacking;    ///< who has not said to have it
  std::string needed_by;  ///< who may have none but an older one
};

KeyProgress progress_of(const Json& keys, const std::string& id) {
  KeyProgress out;
  bool leaving = false;
  for (const Json& key : keys) {
    if (key["id"] == id) {
      out.primary = key["primary"] == true;
      out.lacking = names(key["lacking"]);
    } else if (key["leaving"] == true) {
      leaving = true;
      out.needed_by = names(key["needed_by"]);
    }
  }
  out.alone = out.primary && !leaving;
  return out;
}

}  // namespace

int list_keys(const AgentClient& agent, Format format) {
  const auto keys = keys_of(agent);
  if (!keys) return fail_with(keys.error());
  if (format == Format::kJson) {
    print_out("%s\n", keys->dump(2).c_str());
    return 0;
  }
  Table table({"ID", "CREATED", "USE", "LACKING"});
  for (const Json& key : *keys) {
    const std::string created = text_of(member(key, "created"));
    table.add({text_of(member(key, "id")), created.empty() ? "kith.yaml" : created, use_of(key),
               names(key["lacking"])});
  }
  print_out("%s", table.text().c_str());
  return 0;
}

int add_key(const AgentClient& agent, const std::string& file) {
  std::string key;
  if (!file.empty()) {
    std::ifstream in(file);
    std::stringstream all;
    if (!(all << in.rdbuf()))
      return fail_with({ErrorCode::kInvalid,
                        file + ": cannot be read, or is empty; it must hold 32 bytes in base64"});
    key = all.str();
  }
  auto answer = agent.ask("POST", "/kith/v1/keys", key);
  if (!answer && !file.empty()) answer.error().message = file + ": " + answer.error().message;
  return print_id(answer);
}

int use_key(const AgentClient& agent, const std::string& id, bool force) {
  return print_id(agent.ask(
      "POST", "/kith/v1/keys/" + percent_encode(id) + "/use" + (force ? "?force=1" : "")));
}

int remove_keys(const AgentClient& agent, const std::vector<std::string>& ids, bool force) {
  int worst = 0;
  for (const std::string& id : ids)
    worst |= print_id(
        agent.ask("DELETE", "/kith/v1/keys/" + percent_encode(id) + (force ? "?force=1" : "")));
  return worst;
}

int rotate_keys(const AgentClient& agent) {
  const auto answer = agent.ask("POST", "/kith/v1/keys/rotate");
  if (const int status = print_id(answer); status != 0) return status;
  const std::string id = text_of(member(*parse_json(*answer), "id"));
  KeyProgress now;
  for (int look = 0, since = 0; look < kLooksForPrimary && since < kLooksForEnd; ++look) {
    const auto keys = keys_of(agent);
    if (!keys) return fail_with(keys.error());
    now = progress_of(*keys, id);
    if (now.alone) break;
    if (now.primary) ++since;
    std::this_thread::sleep_for(kKeyPoll);
  }
  if (now.alone)
    print_out("%s\n",
              "It is the only key now. New hosts need it in their kith.yaml. Every host has it in "
              "DATA_DIR/key.");
  else if (now.primary)
    print_out(
        "It is the primary key now. The old key still decrypts, and is removed once %s has the new "
        "key or is removed with `kith node rm`.\n",
        now.needed_by.c_str());
  else
    print_out("It becomes the primary key once %s has stored it. Follow that with `kith key ls`.\n",
              now.lacking.c_str());
  return 0;
}

}  // namespace kith
