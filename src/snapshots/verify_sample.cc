#include "snapshots/verify_sample.h"

#include <algorithm>

#include "snapshots/restore_paths.h"

namespace kith {

void VerifySample::add(size_t part, const std::string& location, int64_t bytes) {
  const uint64_t index = total_files_++;
  total_bytes_ = std::min(total_bytes_ + bytes, INT64_MAX / 2);
  const bool suspect = damaged_.contains(location);
  std::vector<File>& list = suspect ? suspects_ : index >= cursor_ ? after_ : before_;
  if (list.size() < kMaxFiles && is_exact_name(location) && bytes + kBlock <= room_ &&
      (suspect || bytes <= budget_))
    list.push_back({part, location, bytes, index});
}

VerifySample::Choice VerifySample::choose() const {
  if (total_bytes_ <= budget_ && total_bytes_ + total_files() * kBlock <= room_)
    return {.whole = true, .bytes = total_bytes_};
  Choice out{.cursor = cursor_};
  size_t name_bytes = 0;
  const auto take = [&](const File& file, int64_t budget) {
    const int64_t bytes = out.bytes + file.bytes;
    if (out.files.size() == kMaxFiles || name_bytes > kMaxNameBytes || bytes > budget ||
        bytes + static_cast<int64_t>(out.files.size() + 1) * kBlock > room_)
      return false;
    out.files.push_back(file);
    out.bytes = bytes;
    name_bytes += file.location.size();
    return true;
  };
  for (const File& file : suspects_) (void)take(file, room_);
  for (const std::vector<File>* list : {&after_, &before_})
    for (const File& file : *list) {
      if (!take(file, budget_)) return out;
      out.cursor = file.index + 1;
    }
  return out;
}

}  // namespace kith
