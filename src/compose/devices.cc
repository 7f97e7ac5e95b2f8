// Devices of a service: device files, CDI names and GPUs.

#include <algorithm>

#include "compose/parts.h"

namespace kith::compose {
namespace {

/// `nvidia.com/gpu=all`
bool is_cdi_name(const std::string& text) {
  const size_t slash = text.find('/');
  return slash != 0 && slash != text.npos && text.find('=', slash) != text.npos;
}

/// The engine's DeviceRequest.
Json read_request(const Field& from, bool gpu) {
  from.only({"capabilities", "driver", "count", "device_ids", "options"});
  std::vector<std::string> capabilities = from["capabilities"].texts();
  if (gpu && std::ranges::find(capabilities, "gpu") == capabilities.end())
    capabilities.emplace_back("gpu");
  const Field ids = from["device_ids"];
  const Field count = from["count"];
  if (ids.present() && count.present())
    ids.refuse("cannot be combined with count; keep one of them");
  const bool all = count.text_or("all") == "all";
  return {{"Driver", from["driver"].text_or("")},
          {"Count", ids.present() ? 0 : (all ? -1 : count.integer(-1, 1024).value_or(-1))},
          {"DeviceIDs", ids.texts()},
          {"Capabilities", Json::array({capabilities})},
          {"Options", from["options"].texts_by_name()}};
}

bool asks_for_gpus(const Json& request) {
  const Json& capabilities = request["Capabilities"][0];
  return std::ranges::find(capabilities, Json("gpu")) != capabilities.end();
}

/// Whether the label io.kith.gpus says all of it.
bool is_plain(const Json& request) {
  return asks_for_gpus(request) && request["Capabilities"][0].size() == 1 &&
         request["Options"].empty() && (request["Driver"] == "" || request["Driver"] == "nvidia") &&
         (request["Count"] != 0 || !request["DeviceIDs"].empty());
}

std::string gpus_label(const Json& request) {
  if (!request["DeviceIDs"].empty()) return "device=" + joined(request["DeviceIDs"]);
  return request["Count"] == -1 ? "all" : request["Count"].dump();
}

/// Sets the label of device files, and returns the CDI names.
std::vector<std::string> read_device_files(const Field& from, Json& labels) {
  std::vector<std::string> files;
  std::vector<std::string> names;
  for (const Field& one : from.list()) {
    const bool map = one.is(Node::Kind::kMap);
    if (map) one.only({"source", "target", "permissions"});
    std::string text = (map ? one["source"] : one).text_or("");
    if (is_cdi_name(text)) {
      names.push_back(std::move(text));
      continue;
    }
    if (map) text += ":" + one["target"].text_or(text) + ":" + one["permissions"].text_or("rwm");
    if (!text.starts_with('/') || text.find(',') != text.npos)
      one.refuse_value("a device; write /dev/HOST[:/dev/CONTAINER[:rwm]]");
    files.push_back(std::move(text));
  }
  if (!files.empty()) labels["io.kith.devices"] = joined(files);
  return names;
}

}  // namespace

void read_devices(const Field& from, Json& spec) {
  const Field reserved = from["deploy"]["resources"]["reservations"]["devices"];
  const Field gpus = from["gpus"];
  Json requests = Json::array();
  for (const Field& one : reserved.list()) requests.push_back(read_request(one, false));
  if (gpus.is(Node::Kind::kList))
    for (const Field& one : gpus.list()) requests.push_back(read_request(one, true));
  if (const auto names = read_device_files(from["devices"], spec["Labels"]); !names.empty())
    requests.push_back(
        {{"Driver", "cdi"}, {"DeviceIDs", names}, {"Capabilities", Json::array({Json::array()})}});

  if (requests.size() == 1 && asks_for_gpus(requests[0]) && is_plain(requests[0])) {
    spec["Labels"]["io.kith.gpus"] = gpus_label(requests[0]);
  } else {
    put_json_label("io.kith.device-requests", requests, spec);
  }
  if (gpus.is(Node::Kind::kScalar)) spec["Labels"]["io.kith.gpus"] = gpus.text_or("");
}

}  // namespace kith::compose
