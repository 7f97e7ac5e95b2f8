#include "copier/ranges/trace_format.h"

#include <linux/mount.h>
#include <linux/perf_event.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace kith::copier {

std::optional<TraceFormat> TraceFormat::read(const Fd& tracefs, const std::string& name) {
  const std::string text =
      read_file("/proc/self/fd/" + std::to_string(tracefs.get()) + "/events/" + name + "/format")
          .value_or("");
  const size_t id = text.find("\nID:");
  if (id == std::string::npos) return std::nullopt;
  return TraceFormat{std::strtoull(&text[id + 4], nullptr, 10), text};
}

TraceField TraceFormat::field(const std::string& name) const {
  const size_t at = text.find(" " + name + ";\toffset:");
  if (at == std::string::npos) return {};
  const auto after = [&](std::string_view key) {
    return std::strtoul(&text[text.find(key, at) + key.size()], nullptr, 10);
  };
  return {after("offset:"), after("\tsize:")};
}

Fd open_tracefs() {
  if (auto usual = open_root("/sys/kernel/tracing"); usual && open_folder(usual->get(), "events"))
    return std::move(*usual);
  const Fd context(static_cast<int>(syscall(SYS_fsopen, "tracefs", FSOPEN_CLOEXEC)));
  if (!context ||
      syscall(SYS_fsconfig, context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0)
    return Fd();
  return Fd(
      static_cast<int>(syscall(SYS_fsmount, context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_RDONLY)));
}

Fd open_perf_event(perf_event_attr& attributes, int processor) {
  attributes.size = sizeof attributes;
  return Fd(static_cast<int>(
      syscall(SYS_perf_event_open, &attributes, -1, processor, -1, PERF_FLAG_FD_CLOEXEC)));
}

}  // namespace kith::copier
