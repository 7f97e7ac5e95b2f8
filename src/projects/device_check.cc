#include "projects/device_check.h"

#include <algorithm>
#include <vector>

#include "base/json.h"
#include "state/run_options.h"

namespace kith {
namespace {

/// The CDI names into which Docker turns a request for that vendor's GPUs.
std::vector<std::string> gpu_names(const Json& request, const std::string& vendor) {
  std::vector<std::string> out;
  for (const Json& id : field(request, {"DeviceIDs"})) out.push_back(text_of(&id));
  const Json& asked = field(request, {"Count"});
  const int64_t count = asked.is_number_integer() ? asked.get<int64_t>() : 0;
  if (count < 0) out.emplace_back("all");
  for (int64_t i = 0; i < std::min<int64_t>(count, HostDevices::kMaxNamed + 1); ++i)
    out.push_back(std::to_string(i));
  for (std::string& name : out)
    if (!vendor.empty() && name.find('=') == std::string::npos)
      name.insert(0, vendor + ".com/gpu=");
  return out;
}

std::string lacks_gpu_driver(const std::string& vendor, const std::string& host,
                             const HostDevices& there) {
  if (vendor == HostDevices::kNvidia)
    return "a GPU, and " + host +
           " lacks NVIDIA's Container Toolkit. Install it there, and restart Docker";
  return "an AMD GPU, and Docker on " + host +
         (there.gpu_vendor.empty()
              ? " has none. Attach one there, with a CDI file for amd.com/gpu in /etc/cdi and "
                "Docker 29.3 or later"
              : " would choose NVIDIA's. Name the device instead, as in amd.com/gpu=all");
}

std::string lacks_named_device(const std::string& name, const std::string& host,
                               const HostDevices& there) {
  const std::string device = "the device " + name;
  if (!there.has_cdi)
    return device + ", and CDI is off in Docker on " + host +
           ". Upgrade it to 28.2 or later, or enable the feature cdi in its daemon.json";
  const auto known = there.named.find(name);
  if (known == there.named.end())
    return device + ", which Docker on " + host +
           " does not know. Attach one there and put its CDI file into /etc/cdi, or do without it";
  if (known->second.empty()) return {};
  return device + ", and " + host + " lacks its file " + known->second +
         ". Attach it there, or generate its CDI file again";
}

}  // namespace

Json device_requests(const std::map<std::string, std::string>& labels) {
  const auto listed = labels.find("io.kith.device-requests");
  Json out = listed == labels.end() ? Json() : parse_json(listed->second).value_or(Json());
  if (!out.is_array()) out = Json::array();
  if (labels.contains("io.kith.gpus"))
    if (const auto options = parse_run_options(labels))
      out.push_back({{"Count", options->gpus}, {"DeviceIDs", options->gpu_ids}});
  return out;
}

std::string needed_gpu_vendor(const Json& request, const std::string& usual,
                              const HostDevices& there) {
  const std::string driver = text_at(request, "Driver");
  if (driver.starts_with(HostDevices::kNvidia)) return HostDevices::kNvidia;
  if (driver == HostDevices::kAmd) return HostDevices::kAmd;
  if (!driver.empty()) return {};
  if (!usual.empty()) return usual;
  return there.gpu_vendor.empty() ? HostDevices::kNvidia : there.gpu_vendor;
}

std::string device_obstacle(const std::string& user, const Json& requests, const std::string& usual,
                            const std::string& host, const HostDevices& there) {
  for (const Json& request : requests) {
    const std::string vendor = needed_gpu_vendor(request, usual, there);
    if (!vendor.empty() && vendor != there.gpu_vendor)
      return user + " uses " + lacks_gpu_driver(vendor, host, there);
    if (!text_at(request, "Driver").ends_with("cdi") && (vendor.empty() || !there.gpus_by_name))
      continue;
    for (const std::string& name : gpu_names(request, vendor))
      if (const std::string why = lacks_named_device(name, host, there); !why.empty())
        return user + " uses " + why;
  }
  return {};
}

}  // namespace kith
