#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "copier/tree/files.h"

struct perf_event_attr;

namespace kith::copier {

/// Of a tracepoint's record. Layouts differ between kernels.
struct TraceField {
  size_t offset = 0;
  size_t size = 0;  ///< 0: there is no such field
};

struct TraceFormat {
  uint64_t id = 0;
  std::string text;

  /// `name`: `writeback/writeback_dirty_folio`. Nothing if the kernel lacks it.
  [[nodiscard]] static std::optional<TraceFormat> read(const Fd& tracefs, const std::string& name);
  [[nodiscard]] TraceField field(const std::string& name) const;
};

/// Where tracefs is not mounted, this mounts it in no folder.
[[nodiscard]] Fd open_tracefs();
/// For all processes on that processor.
[[nodiscard]] Fd open_perf_event(perf_event_attr& attributes, int processor);

}  // namespace kith::copier
