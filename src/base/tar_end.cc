#include "base/tar_end.h"

#include <algorithm>
#include <charconv>
#include <string_view>

namespace kith {
namespace {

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

std::optional<uint64_t> pax_size(std::string_view records) {
  for (const auto& [key, value] : pax_records(records))
    if (key == "size") return tar_number(value, 10);
  return std::nullopt;
}

}  // namespace

std::vector<PaxRecord> pax_records(std::string_view text) {
  std::vector<PaxRecord> out;
  for (uint64_t length = 0; (length = tar_number(text, 10)) != 0 && length <= text.size();
       text.remove_prefix(static_cast<size_t>(length))) {
    std::string_view record = text.substr(0, static_cast<size_t>(length) - 1);
    record.remove_prefix(record.find(' ') + 1);
    if (const size_t equals = record.find('='); equals != std::string_view::npos)
      out.push_back({record.substr(0, equals), record.substr(equals + 1)});
  }
  return out;
}

void TarEnd::read(ByteView bytes, const Watcher& watcher) {
  while (!bytes.empty() && !reached()) {
    const size_t count = std::min(bytes.size(), kTarBlock - block_.size());
    block_ += as_text(bytes.first(count));
    bytes = bytes.subspan(count);
    if (block_.size() < kTarBlock) return;
    take_block(watcher);
    block_.clear();
  }
}

void TarEnd::take_block(const Watcher& watcher) {
  if (sparse_map_) {
    sparse_map_ = block_[504] != 0;
  } else if (data_blocks_ != 0) {
    --data_blocks_;
    if (extended_ && records_.size() < kMaxPaxRecords) records_ += block_;
    if (watcher && !extended_) watcher(name_, block_);
  } else if (block_.find_first_not_of('\0') == std::string::npos) {
    ++empty_headers_;
  } else {
    take_header();
    if (watcher && !extended_) watcher(name_, {});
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
  name_ = block_.substr(0, std::min<size_t>(block_.find('\0'), 100));
  for (const auto& [key, value] : pax_records(records_))
    if (key == "path") name_ = value;
  records_.clear();
  empty_headers_ = 0;
}

}  // namespace kith
