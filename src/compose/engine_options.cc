// Service keys that become the labels of state/engine_options.h.

#include "compose/parts.h"

namespace kith::compose {
namespace {

std::string json_text(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

void append(Json& labels, const char* label, const std::string& item) {
  const std::string before = labels.value(label, "");
  labels[label] = before.empty() ? item : before + "," + item;
}

void read_block_io(const Field& from, Json& labels) {
  from.only({"weight", "weight_device", "device_read_bps", "device_write_bps", "device_read_iops",
             "device_write_iops"});
  if (const auto weight = from["weight"].integer(0, 1000))
    labels["io.kith.blkio-weight"] = std::to_string(*weight);
  for (const auto& [key, amount, label] :
       {std::tuple("weight_device", "weight", "io.kith.blkio-weight-device"),
        {"device_read_bps", "rate", "io.kith.device-read-bps"},
        {"device_write_bps", "rate", "io.kith.device-write-bps"},
        {"device_read_iops", "rate", "io.kith.device-read-iops"},
        {"device_write_iops", "rate", "io.kith.device-write-iops"}})
    for (const Field& one : from[key].list()) {
      one.only({"path", amount});
      append(labels, label,
             one["path"].text_or("") + ":" + std::to_string(one[amount].size().value_or(0)));
    }
}

void read_cpu_times(const Field& from, Json& labels) {
  constexpr int64_t kNanosPerMicro = 1000;
  for (const auto& [key, label] : {std::pair("cpu_period", "io.kith.cpu-period"),
                                   {"cpu_quota", "io.kith.cpu-quota"},
                                   {"cpu_rt_period", "io.kith.cpu-rt-period"},
                                   {"cpu_rt_runtime", "io.kith.cpu-rt-runtime"}}) {
    const Field time = from[key];
    const int64_t micros = time.text_or("").ends_with('s')
                               ? time.duration().value_or(0) / kNanosPerMicro
                               : time.integer(-1, kMost).value_or(0);
    if (micros != 0) labels[label] = std::to_string(micros);
  }
}

void read_namespace_modes(const Field& from, Json& labels) {
  if (const auto mode = from["cgroup"].word({"host", "private"})) labels["io.kith.cgroup"] = *mode;
  if (const std::string parent = from["cgroup_parent"].text_or(""); !parent.empty())
    labels["io.kith.cgroup-parent"] = parent;
  for (const auto& [key, label] :
       {std::pair("userns_mode", "io.kith.userns"), {"uts", "io.kith.uts"}})
    if (!from[key].text_or("").empty() && from[key].word({"host"})) labels[label] = "host";
}

/// Exposed ports mean nothing to the engine. Proxies read them, for containers that have labels or
/// VIRTUAL_HOST. Other services are left as they are, and so are not restarted for it.
void read_exposed(const Field& from, Json& spec) {
  bool discovered = from["labels"].present() || from["label_file"].present();
  for (const Json& one : spec["TaskTemplate"]["ContainerSpec"].value("Env", Json::array()))
    discovered = discovered || one.get<std::string>().starts_with("VIRTUAL_HOST");
  const std::vector<std::string> ports = from["expose"].texts();
  if (!discovered || ports.empty()) return;
  // The engine takes whatever is written, but proxies can use only numbers.
  for (const std::string& port : ports)
    if (!port.empty() && port.find_first_not_of("0123456789-/tcpuds") == port.npos)
      append(spec["Labels"], "io.kith.expose", port);
}

}  // namespace

void put_json_label(const char* label, const Json& value, Json& spec) {
  if (!value.empty()) spec["Labels"][label] = json_text(value);
}

void read_engine_options(const Field& from, Json& spec) {
  read_block_io(from["blkio_config"], spec["Labels"]);
  read_cpu_times(from, spec["Labels"]);
  read_namespace_modes(from, spec["Labels"]);
  read_exposed(from, spec);
  if (from["oom_kill_disable"].boolean().value_or(false))
    spec["Labels"]["io.kith.oom-kill-disable"] = "true";
  put_json_label("io.kith.storage-opt", from["storage_opt"].texts_by_name(), spec);
  if (const Field at = from["annotations"]; at.present())
    put_json_label("io.kith.annotations", at.texts_by_name(), spec);
  if (const Field at = from["domainname"]; !at.text_or("").empty())
    spec["Labels"]["io.kith.domainname"] = at.text_or("");
}

}  // namespace kith::compose
