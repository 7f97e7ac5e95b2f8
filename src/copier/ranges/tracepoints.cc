#include "copier/ranges/tracepoints.h"

#include <linux/perf_event.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>

#include "copier/ranges/trace_format.h"

namespace kith::copier {
namespace {

constexpr size_t kLongestSample = 512;

size_t page_size() {
  return static_cast<size_t>(sysconf(_SC_PAGESIZE));
}

/// Of a number that `read_field` can take from a sample.
bool is_readable(const TraceField& field) {
  return (field.size == 4 || field.size == 8) && field.offset < kLongestSample / 2;
}

uint64_t read_field(const TraceField& field, const uint8_t* record) {
  uint32_t narrow = 0;
  uint64_t wide = 0;
  field.size == 4 ? std::memcpy(&narrow, record + field.offset, 4)
                  : std::memcpy(&wide, record + field.offset, 8);
  return narrow | wide;
}

}  // namespace

struct Tracepoints::Point {
  Event::Kind kind;
  uint64_t id;
  TraceField inode;
  TraceField position;
  TraceField length;

  [[nodiscard]] Event read(const uint8_t* record) const {
    Event event{read_field(inode, record), read_field(position, record), read_field(length, record),
                kind};
    if (kind == Event::Kind::kDirtying) {
      // It has no length. A folio is aligned to its size, and at most as large as a huge page.
      const uint64_t bits = event.offset | page_size() / 8;
      event.length = (bits & -bits) * page_size();
      event.offset *= page_size();
    } else if (kind == Event::Kind::kDone) {
      // It has the position after the write, and the call's result, which may be negative.
      event.length = event.length > INT32_MAX ? 0 : std::min(event.length, event.offset);
      event.offset -= event.length;
    }
    return event;
  }
};

/// The buffer of one processor. It belongs to an event that stays when the filter changes.
struct Tracepoints::Ring {
  int processor;
  Fd fd;
  size_t size;
  void* map = mmap(nullptr, page_size() + size, PROT_READ | PROT_WRITE, MAP_SHARED, fd.get(), 0);
  uint64_t enabled_ns = 0;

  ~Ring() {
    if (map != MAP_FAILED) munmap(map, page_size() + size);
  }

  void copy(uint64_t position, void* to, size_t length) const {
    const uint8_t* const data = static_cast<const uint8_t*>(map) + page_size();
    const auto at = static_cast<size_t>(position % size);
    const size_t first = std::min(length, size - at);
    std::memcpy(to, data + at, first);
    std::memcpy(static_cast<uint8_t*>(to) + first, data, length - first);
  }
};

Tracepoints::Tracepoints() : processors_(sysconf(_SC_NPROCESSORS_ONLN)) {}
Tracepoints::~Tracepoints() = default;

Status Tracepoints::find_points() {
  using enum Event::Kind;
  const Fd tracefs = open_tracefs();
  if (!tracefs) return errno_fault("open", "tracefs");
  const auto add = [&](Event::Kind kind, const char* name, const char* position,
                       const char* length) {
    const auto format = TraceFormat::read(tracefs, name);
    if (!format) return false;
    const Point point{kind, format->id, format->field("ino"), format->field(position),
                      format->field(length)};
    if (!is_readable(point.inode) || !is_readable(point.position) || !is_readable(point.length))
      return false;
    return points_.push_back(point), true;
  };
  const bool cached = add(kDirtying, "writeback/writeback_dirty_folio", "index", "index") ||
                      add(kDirtying, "writeback/writeback_dirty_page", "index", "index");
  // Kernels that have the first two may give iomap_iter a wrong length.
  const bool direct = add(kBegun, "iomap/iomap_dio_rw_begin", "pos", "count")
                          ? add(kDone, "iomap/iomap_dio_complete", "pos", "ret")
                          : add(kUnderWay, "iomap/iomap_iter", "pos", "length") ||
                                add(kUnderWay, "iomap/iomap_apply", "pos", "length");
  return cached && direct ? Status{} : fail("the kernel lacks the tracepoints for writes");
}

Result<std::unique_ptr<Tracepoints>> Tracepoints::open(int epoll) {
  constexpr int kMaxProcessors = 8192;
  std::unique_ptr<Tracepoints> out(new Tracepoints);
  if (Status found = out->find_points(); !found) return fail(found.error());
  // Within what any user may lock in memory. An event takes about 80 bytes.
  const uint32_t size = out->processors_ <= 16 ? 512 << 10 : 128 << 10;
  // A container may be shown fewer processors than there are, so the kernel says where they end.
  for (int processor = 0; processor < kMaxProcessors; ++processor) {
    perf_event_attr holder{};
    holder.type = PERF_TYPE_SOFTWARE;
    holder.config = PERF_COUNT_SW_DUMMY;
    holder.read_format = PERF_FORMAT_TOTAL_TIME_ENABLED;
    holder.watermark = 1;
    holder.wakeup_watermark = size / 8;
    Fd fd = open_perf_event(holder, processor);
    if (!fd && errno == EINVAL && !out->rings_.empty()) break;
    if (!fd && errno == ENODEV) continue;
    if (!fd) return errno_fault("trace", "writes");
    const auto& ring = out->rings_.emplace_back(new Ring{processor, std::move(fd), size});
    epoll_event wanted{EPOLLIN | EPOLLET, {}};
    if (ring->map == MAP_FAILED || epoll_ctl(epoll, EPOLL_CTL_ADD, ring->fd.get(), &wanted) != 0)
      return errno_fault("get", "a trace buffer");
  }
  return out;
}

Status Tracepoints::follow(const std::vector<uint64_t>& inodes) {
  const bool all = inodes.size() > kMaxFiltered;
  if (all && unfiltered_) return {};
  std::string files = all ? "ino!=0" : "";
  for (size_t i = 0; !all && i < inodes.size(); ++i)
    files += (i == 0 ? "ino==" : "||ino==") + std::to_string(inodes[i]);
  std::vector<Fd> events;
  for (const Point& point : points_) {
    // IOMAP_WRITE and IOMAP_DIRECT
    const std::string filter =
        point.kind == Event::Kind::kUnderWay ? "flags & 1 && flags & 16 && (" + files + ")" : files;
    for (const auto& ring : rings_) {
      perf_event_attr each{};
      each.type = PERF_TYPE_TRACEPOINT;
      each.config = point.id;
      each.sample_period = 1;
      each.sample_type = PERF_SAMPLE_RAW;
      const Fd& fd = events.emplace_back(open_perf_event(each, ring->processor));
      if (!fd || ioctl(fd.get(), PERF_EVENT_IOC_SET_FILTER, filter.c_str()) != 0 ||
          ioctl(fd.get(), PERF_EVENT_IOC_SET_OUTPUT, ring->fd.get()) != 0)
        return errno_fault("trace", "writes");
    }
  }
  events_ = std::move(events);
  unfiltered_ = all;
  return {};
}

bool Tracepoints::drain(const std::function<void(const Event&)>& hear) {
  bool complete = true;
  for (const auto& ring : rings_) {
    auto* const control = static_cast<perf_event_mmap_page*>(ring->map);
    const uint64_t tail = control->data_tail;
    const uint64_t head = __atomic_load_n(&control->data_head, __ATOMIC_ACQUIRE);
    std::optional<Event> latest;
    std::array<uint8_t, kLongestSample> sample{};
    perf_event_header header{};
    // A 32-bit kernel wraps the positions.
    for (uint32_t done = 0; done < static_cast<uint32_t>(head - tail); done += header.size) {
      ring->copy(tail + done, &header, sizeof header);
      ring->copy(tail + done, sample.data(), std::min<size_t>(header.size, sample.size()));
      const uint8_t* const record = sample.data() + sizeof header + sizeof(uint32_t);
      uint16_t id = 0;
      std::memcpy(&id, record, sizeof id);
      const auto point = std::ranges::find(points_, id, &Point::id);
      if (header.type != PERF_RECORD_SAMPLE || point == points_.end()) {
        complete = false;
        break;
      }
      Event event = point->read(record);
      if (event.kind == Event::Kind::kDirtying) latest = event, event.kind = Event::Kind::kDone;
      hear(event);
    }
    if (latest) hear(*latest);
    __atomic_store_n(&control->data_tail, head, __ATOMIC_SEQ_CST);
    // The kernel reports a loss only with the next event that fits.
    const auto used =
        static_cast<uint32_t>(__atomic_load_n(&control->data_head, __ATOMIC_SEQ_CST) - tail);
    complete = complete && used + 4 * kLongestSample < ring->size;
  }
  return complete;
}

bool Tracepoints::covers_all_processors() {
  for (const auto& ring : rings_) {
    std::array<uint64_t, 2> count_and_time{};
    if (read(ring->fd.get(), count_and_time.data(), sizeof count_and_time) <= 0 ||
        std::exchange(ring->enabled_ns, count_and_time[1]) == count_and_time[1])
      return false;
  }
  return processors_ == sysconf(_SC_NPROCESSORS_ONLN);
}

}  // namespace kith::copier
