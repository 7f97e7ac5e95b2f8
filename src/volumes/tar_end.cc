#include "volumes/tar_end.h"

#include <algorithm>
#include <charconv>
#include <string_view>

namespace kith::volumes {
namespace {

constexpr size_t kTarBlock = 512;
constexpr size_t kMaxPaxRecords = 16 << 20;

uint64_t tar_number(std::string_view text, int base) {
  uint64_t value = 0;
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  std::from_chars(text.data(), text.data() + text.size(), value, base);
  return value;
}

/// Octal, or from 8 GiB on binary.
uint64_t header_size(std::string_view field) {
  if ((static_cast<uint8_t>(field[0]) & 0x80U) == 0) return tar_number(field, 8);
  uint64_t value = 0;
  for (const char byte : field.substr(4)) value = value << 8U | static_cast<uint8_t>(byte);
  return value;
}

/// Each record is `LENGTH KEY=VALUE\n`.
std::optional<uint64_t> pax_size(std::string_view records) {
  for (uint64_t length = 0; (length = tar_number(records, 10)) != 0 && length <= records.size();
       records.remove_prefix(length))
    if (const std::string_view record = records.substr(records.find(' ') + 1);
        record.starts_with("size="))
      return tar_number(record.substr(5), 10);
  return std::nullopt;
}

}  // namespace

void TarEnd::read(ByteView bytes) {
  while (!bytes.empty() && !reached()) {
    const size_t count = std::min(bytes.size(), kTarBlock - block_.size());
    block_ += as_text(bytes.first(count));
    bytes = bytes.subspan(count);
    if (block_.size() < kTarBlock) return;
    take_block();
    block_.clear();
  }
}

void TarEnd::take_block() {
  if (sparse_map_) {
    sparse_map_ = block_[504] != 0;
  } else if (data_blocks_ != 0) {
    --data_blocks_;
    if (extended_ && records_.size() < kMaxPaxRecords) records_ += block_;
  } else if (block_.find_first_not_of('\0') == std::string::npos) {
    ++empty_headers_;
  } else {
    take_header();
  }
}

void TarEnd::take_header() {
  const char type = block_[156];
  const uint64_t size =
      pax_size(records_).value_or(header_size(std::string_view(block_).substr(124, 12)));
  const bool has_data = type != '1' && type != '5';  // a hard link, a folder
  data_blocks_ = has_data ? size / kTarBlock + (size % kTarBlock != 0 ? 1 : 0) : 0;
  sparse_map_ = type == 'S' && block_[482] != 0;
  extended_ = type == 'x';
  records_.clear();
  empty_headers_ = 0;
}

}  // namespace kith::volumes
