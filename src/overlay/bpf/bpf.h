#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace kith {

struct BpfMapShape {
  std::string_view name;  ///< 15 characters at most
  uint32_t type = 0;      ///< BPF_MAP_TYPE_*
  uint32_t key_size = 0;
  uint32_t value_size = 0;
  uint32_t entries = 0;
  uint32_t flags = 0;
};

/// That an instruction of a program is to load the address of this map.
struct BpfMapUse {
  uint32_t instruction = 0;
  std::string_view map;
};

/// A map or a program of the kernel's, bpf(2): it is there for as long as anybody holds it. A
/// program that is attached holds its maps.
class BpfObject {
 public:
  [[nodiscard]] static Result<BpfObject> make_map(const BpfMapShape& shape);
  using Maps = std::vector<std::pair<std::string_view, const BpfObject*>>;
  static constexpr uint32_t kForTc = 3;  ///< BPF_PROG_TYPE_SCHED_CLS
  /// `type`: BPF_PROG_TYPE_*. Fails with what the kernel has against it.
  [[nodiscard]] static Result<BpfObject> load(std::string_view name,
                                              std::span<const uint64_t> instructions,
                                              std::span<const BpfMapUse> uses, const Maps& maps,
                                              uint32_t type = kForTc);
  /// Whether programs and maps that another process made can be had. Needs CAP_SYS_ADMIN.
  [[nodiscard]] static Status may_find();
  [[nodiscard]] static BpfObject none() { return BpfObject(-1); }
  [[nodiscard]] static BpfObject program(uint32_t id);  ///< `none` if it is gone
  /// The one map of exactly this shape that the program has.
  [[nodiscard]] static Result<BpfObject> map_of(const BpfObject& program, const BpfMapShape& shape);
  /// The ids of the programs in one of a device's lists. Fails if this kernel has no such lists.
  [[nodiscard]] static Result<std::vector<uint32_t>> attached(int device, uint32_t list);

  BpfObject(BpfObject&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  BpfObject& operator=(BpfObject&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~BpfObject();

  [[nodiscard]] int fd() const { return fd_; }

  // Of a program. What the kernel refuses comes as its errno; 0: done.
  [[nodiscard]] uint32_t program_id() const;  ///< 0: not known
  [[nodiscard]] std::string program_name() const;
  /// In the place of `before`, if that is one.
  [[nodiscard]] int attach_to(int device, uint32_t list, const BpfObject& before) const;
  [[nodiscard]] int detach_from(int device, uint32_t list) const;

  // Of a map, likewise.
  [[nodiscard]] int set(ByteView key, ByteView value, uint64_t flags = 0) const;
  int erase(ByteView key) const;
  /// Of one with BPF_MAP_TYPE_HASH, all at once: keys, and values in the same order.
  [[nodiscard]] Status read(size_t key_size, size_t value_size, Bytes& keys, Bytes& values) const;

 private:
  explicit BpfObject(int fd) : fd_(fd) {}
  int fd_ = -1;
};

}  // namespace kith
