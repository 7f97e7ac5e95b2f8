#include "alerts/request.h"

#include <strings.h>

#include <algorithm>
#include <cctype>
#include <charconv>

#include <nlohmann/json.hpp>

#include "base/bytes.h"
#include "state/json_read.h"

namespace kith::alerts {
namespace {

std::string option(std::string_view name, std::string_view value) {
  std::string out = std::string(name) + " = \"";
  for (const char c : value) {
    if (c == '"' || c == '\\' || c == '\n') out += '\\';
    out += c == '\n' ? 'n' : c;
  }
  return out + "\"\n";
}

/// Nothing if the user has set that header.
std::string default_header(const Receiver& to, const std::string& name, const std::string& value) {
  const std::string start = name + ":";
  const bool set = std::ranges::any_of(to.headers, [&](const std::string& line) {
    return strncasecmp(line.c_str(), start.c_str(), start.size()) == 0;
  });
  return set ? "" : option("header", start + " " + value);
}

/// RFC 2047, which ntfy decodes.
std::string header_text(const std::string& text) {
  const bool plain = text.find("=?") == text.npos &&
                     std::ranges::all_of(text, [](unsigned char c) { return c < 0x7f; });
  return plain ? text : "=?UTF-8?B?" + to_base64(as_bytes(text)) + "?=";
}

std::string ntfy_options(const Receiver& to, const Message& message) {
  const bool urgent = message.status <= Message::Status::kEvent;
  const bool good = message.status >= Message::Status::kResolved && !message.others_open;
  const std::string title = default_header(to, "Title", header_text(message.title));
  return default_header(to, "Content-Type", "text/plain; charset=utf-8") + title +
         default_header(to, "Priority", urgent ? "high" : "default") +
         default_header(to, "Tags", good ? "white_check_mark" : "warning") +
         option("data-raw", message.text.substr(title.empty() ? 0 : message.in_title));
}

json_read::Json slack_body(const Message& message) {
  std::string text;
  unsigned char before = ' ';
  for (const char c : message.text) {
    text += c == '&' ? "&amp;" : c == '<' ? "&lt;" : c == '>' ? "&gt;" : std::string(1, c);
    // Mattermost and Discord take a bare @channel or @everyone for a mention.
    if (c == '@' && std::isalnum(before) == 0) text += "\u200b";
    before = static_cast<unsigned char>(c);
  }
  return {{"text", text}, {"mrkdwn", false}, {"unfurl_links", false}};
}

json_read::Json webhook_body(const Message& message) {
  json_read::Json list = json_read::Json::array();
  for (const auto& [id, one, status] : message.items)
    list.push_back({{"key", id.key},
                    {"episode", id.episode},
                    {"revision", one.revision},
                    {"status", to_string(status)},
                    {"code", one.code},
                    {"host", one.host},
                    {"title", one.title},
                    {"details", one.details},
                    {"began_ms", one.began.ms}});
  return {{"cluster", message.cluster},
          {"sender", message.sender},
          {"status", to_string(message.status)},
          {"title", message.title},
          {"message", message.text},
          {"alerts", list}};
}

/// From curl(1), EXIT CODES.
std::string curl_failure(int status) {
  switch (status) {
    case 3:
      return "the URL is malformed";
    case 5:
      return "the proxy's name could not be resolved";
    case 6:
      return "the server's name could not be resolved";
    case 7:
      return "the server refused the connection, or is unreachable";
    case 28:
      return "the server did not answer in time";
    case 35:
      return "the TLS handshake failed";
    case 52:
    case 55:
    case 56:
      return "the server closed the connection";
    case 51:
    case 60:
      return "the server's certificate is not trusted, or the host's clock is wrong";
    case 77:
      return "the package ca-certificates is not installed";
    case 127:
      return "curl is not installed";
    default:
      return "curl exited with status " + std::to_string(status);
  }
}

}  // namespace

std::string curl_config(const Request& request) {
  const Receiver& to = request.to;
  std::string out = "silent\ngloboff\n" + option("proto", "=http,https") +
                    option("max-time", std::to_string(kRequestTimeout.count())) +
                    option("output", "/dev/null") + option("write-out", "%{http_code}");
  if (request.kind == Request::Kind::kProbe) return out + "head\n" + option("url", to.origin());
  out += option("url", to.url);
  for (const std::string& header : to.headers) out += option("header", header);
  if (request.kind == Request::Kind::kHeartbeat) return out;
  if (to.format == Format::kNtfy) return out + ntfy_options(to, request.message);
  const auto body = to.format == Format::kSlack ? slack_body : webhook_body;
  return out + default_header(to, "Content-Type", "application/json") +
         option("data-raw", json_read::write(body(request.message)));
}

Status curl_outcome(Request::Kind kind, int status, std::string_view output) {
  int http = 0;
  std::from_chars(output.data(), output.data() + output.size(), http);
  // Some proxies close the connection for a path that they do not serve.
  const bool reached = http != 0 || status == 52 || status == 56 || status == 92;
  if (http / 100 == 2 || (kind == Request::Kind::kProbe && reached)) return {};
  if (status != 0) return fail(ErrorCode::kUnavailable, curl_failure(status));
  const char* hint = http / 100 == 3              ? " (a redirect; give the final URL)"
                     : http == 401 || http == 403 ? " (check the token or password)"
                     : http == 404                ? " (check the URL)"
                     : http == 429                ? " (too many requests)"
                                                  : "";
  return fail(ErrorCode::kRefused, "the server answered HTTP " + std::to_string(http) + hint);
}

}  // namespace kith::alerts
