#include "alerts/receiver.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <sstream>

#include <nlohmann/json.hpp>

#include "state/json_read.h"
#include "state/service_spec.h"

namespace kith::alerts {
namespace {

constexpr std::array<std::string_view, 4> kFormats = {"ntfy", "slack", "json", "heartbeat"};

bool is_word(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_';
  });
}

size_t host_begin(const std::string& url) {
  return url.find("://") + 3;
}
size_t host_end(const std::string& url) {
  return std::min(url.find_first_of("/?#", host_begin(url)), url.size());
}

Status read_span(const std::string& flag, const std::string& text, Duration& out) {
  if (text.empty()) return {};
  const auto span = duration_from(text);
  if (!span || *span < std::chrono::seconds(1) || *span > std::chrono::hours(1))
    return fail(ErrorCode::kInvalid,
                flag + ": '" + text + "' is not a time from 1s to 1h, such as 30s or 5m");
  out = *span;
  return {};
}

Status read_address(const std::string& address, Receiver& out) {
  if (address.size() > kMaxAddressBytes)
    return fail(ErrorCode::kTooLarge, "the URL and the headers are longer than " +
                                          std::to_string(kMaxAddressBytes) + " bytes");
  std::istringstream lines(address);
  size_t number = 0;
  const auto refuse = [&](const char* why) {
    return fail(ErrorCode::kInvalid, "line " + std::to_string(number) + " " + why);
  };
  for (std::string line; std::getline(lines, line);) {
    ++number;
    line.erase(line.find_last_not_of(" \t\r") + 1);
    line.erase(0, line.find_first_not_of(" \t"));
    if (line.empty() || line.starts_with('#')) continue;
    if (std::ranges::any_of(line, [](unsigned char c) { return std::iscntrl(c) != 0; }))
      return refuse("contains a control character. Remove it");
    if (!out.url.empty()) {
      const size_t colon = line.find(':');
      if (colon == line.npos || !is_word(line.substr(0, colon)) || line.substr(colon, 3) == "://")
        return refuse("is not a header such as `Authorization: Bearer TOKEN`");
      out.headers.push_back(line);
      continue;
    }
    if ((!line.starts_with("https://") && !line.starts_with("http://")) ||
        line.find(' ') != line.npos || host_end(line) == host_begin(line))
      return refuse("is not a URL such as https://ntfy.sh/TOPIC");
    if (out.format == Format::kNtfy && host_end(line) + 1 >= line.size())
      return refuse("names no topic. Add one, as in https://ntfy.sh/TOPIC");
    out.url = line;
  }
  if (out.url.empty())
    return fail(ErrorCode::kInvalid, "the input is empty. Give the URL, then one header per line");
  return {};
}

}  // namespace

std::string_view to_string(Format format) {
  return kFormats.at(static_cast<size_t>(format));
}

std::string Receiver::origin() const {
  const std::string host = url.substr(host_begin(url), host_end(url) - host_begin(url));
  return url.substr(0, host_begin(url)) + host.substr(host.rfind('@') + 1);
}

Status check_receiver_name(std::string_view name) {
  if (is_word(name) && name.size() <= kMaxReceiverName) return {};
  const bool url = name.find('/') != name.npos;
  return fail(ErrorCode::kInvalid, (url ? "a URL" : "'" + std::string(name) + "'") +
                                       " is not a receiver's name. Use up to " +
                                       std::to_string(kMaxReceiverName) +
                                       " letters, digits, - and _, such as phone");
}

Result<Receiver> parse_receiver(std::string_view name, std::string_view setting) {
  if (const Status valid = check_receiver_name(name); !valid) return fail(valid.error());
  const auto json = json_read::parse_object(setting);
  json_read::Fault fault;
  std::map<std::string, std::string> fields;
  if (!json || !json_read::Value(&*json, "", fault).read(fields))
    return fail(ErrorCode::kInvalid, "a receiver must be a JSON object of strings");
  const auto format = std::ranges::find(kFormats, fields["format"]);
  if (format == kFormats.end())
    return fail(ErrorCode::kInvalid,
                "--format: '" + fields["format"] + "' is not one of ntfy, slack and json");
  Receiver out{std::string(name), static_cast<Format>(format - kFormats.begin())};
  for (const Status& read :
       {read_address(fields["address"], out), read_span("--delay", fields["delay"], out.delay),
        read_span("--every", fields["every"], out.every)})
    if (!read) return fail(read.error());
  return out;
}

}  // namespace kith::alerts
