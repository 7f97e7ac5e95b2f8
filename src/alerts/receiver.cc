#include "alerts/receiver.h"

#include <strings.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <sstream>

#include "base/json.h"
#include "base/text.h"
#include "state/json_read.h"
#include "state/service_spec.h"

namespace kith::alerts {
namespace {

constexpr std::array<std::string_view, 7> kFormats = {"ntfy",   "slack",   "json",    "heartbeat",
                                                      "gotify", "discord", "telegram"};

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

std::string span_setting(Duration span) {
  const auto ms = span / std::chrono::milliseconds(1);
  return std::to_string(ms / 1000) + "s" + std::to_string(ms % 1000) + "ms";
}

Status check_address_size(const std::string& address) {
  if (address.size() <= kMaxAddressBytes) return {};
  return fail(ErrorCode::kTooLarge, "the URL and the headers are longer than " +
                                        std::to_string(kMaxAddressBytes) + " bytes");
}

/// Without what editors and web pages add unseen: a byte-order mark, tabs and other kinds of space.
std::string tidy_line(std::string line) {
  for (const std::string_view unseen : {"\t", "\u00a0", "\u200b", "\ufeff"})
    for (size_t at = 0; (at = line.find(unseen, at)) != line.npos;)
      line.replace(at, unseen.size(), " ");
  line.erase(line.find_last_not_of(" \r") + 1);
  return line.erase(0, line.find_first_not_of(' '));
}

Status read_address(const std::string& address, Receiver& out) {
  if (Status fits = check_address_size(address); !fits) return fits;
  std::istringstream lines(address);
  size_t number = 0;
  const auto refuse = [&](const char* why) {
    return fail(ErrorCode::kInvalid, "line " + std::to_string(number) + " " + why);
  };
  for (std::string line; std::getline(lines, line);) {
    ++number;
    line = tidy_line(line);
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
    // The echo of Windows keeps the quotes.
    if (line.size() > 2 && line.front() == line.back() && (line[0] == '"' || line[0] == '\''))
      line = line.substr(1, line.size() - 2);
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

/// `/api/webhooks/ID/TOKEN`, where the ID is a snowflake. A version may follow `/api`.
bool is_discord_path(const std::string& path) {
  constexpr std::string_view kWebhooks = "/webhooks/";
  constexpr size_t kIdDigits = 17;
  const size_t at = path.find(kWebhooks);
  if (!path.starts_with("/api/") || at == path.npos) return false;
  const size_t id = at + kWebhooks.size();
  const size_t end = path.find_first_not_of("0123456789", id);
  return end != path.npos && end >= id + kIdDigits;
}

/// `given`: the user has named the format.
Status settle_format(Receiver& out, bool given) {
  if (!given) out.format = out.evident_format().value_or(Format::kNtfy);
  if (!given && out.is_heartbeat())
    return fail(ErrorCode::kInvalid,
                "Healthchecks would take each alert for a sign of life. Add --heartbeat");
  if (out.format == Format::kGotify && !out.path().ends_with("/message"))
    return fail(ErrorCode::kInvalid,
                "Gotify needs a URL such as https://SERVER/message?token=APPLICATION-TOKEN");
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

std::string Receiver::path() const {
  std::string out = url.substr(host_end(url), url.find_first_of("?#") - host_end(url));
  return out.erase(out.find_last_not_of('/') + 1);
}

std::optional<Format> Receiver::evident_format() const {
  const std::string route = path();
  const bool gotify_token =
      url.find("token=") != url.npos || std::ranges::any_of(headers, [](const std::string& line) {
        return strcasecmp(line.substr(0, line.find(':')).c_str(), "X-Gotify-Key") == 0;
      });
  if (route.ends_with("/message") && gotify_token) return Format::kGotify;
  if (is_discord_path(route)) return Format::kDiscord;
  if (route.starts_with("/bot") && route.ends_with("/sendMessage")) return Format::kTelegram;
  if (origin() == "https://hooks.slack.com") return Format::kSlack;
  if (origin().ends_with("://hc-ping.com") && !route.ends_with("/fail") && !route.ends_with("/log"))
    return Format::kHeartbeat;
  return std::nullopt;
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
  const auto json = parse_object(setting);
  json_read::Fault fault;
  std::map<std::string, std::string> fields;
  if (!json || !json_read::Value(&*json, "", fault).read(fields))
    return fail(ErrorCode::kInvalid, "a receiver must be a JSON object of strings");
  const bool given = !fields["format"].empty();
  const auto format = given ? std::ranges::find(kFormats, fields["format"]) : kFormats.begin();
  if (format == kFormats.end())
    return fail(ErrorCode::kInvalid,
                "--format: '" + fields["format"] +
                    "' is not one of ntfy, gotify, discord, telegram, slack and json");
  // Before 0.4.0 one host's test spoke for all, so each host owes its own.
  fields.try_emplace("tested_by", "unknown");
  Receiver out{.name = std::string(name),
               .format = static_cast<Format>(format - kFormats.begin()),
               .tested_by = fields["tested_by"]};
  for (const Status& read :
       {read_address(fields["address"], out), read_span("--delay", fields["delay"], out.delay),
        read_span("--every", fields["every"], out.every)})
    if (!read) return fail(read.error());
  if (const Status settled = settle_format(out, given); !settled) return fail(settled.error());
  return out;
}

std::string to_setting(const Receiver& receiver) {
  std::string address = receiver.url;
  for (const std::string& header : receiver.headers) address += "\n" + header;
  return dump_sorted({{"format", to_string(receiver.format)},
                      {"address", address},
                      {"delay", span_setting(receiver.delay)},
                      {"every", span_setting(receiver.every)},
                      {"tested_by", receiver.tested_by}});
}

Result<std::string> address_in_file(const std::string& bytes) {
  if (const Status fits = check_address_size(bytes); !fits) return fail(fits.error());
  return text_in_file(bytes);
}

}  // namespace kith::alerts
