#include "alerts/request.h"

#include <strings.h>

#include <algorithm>
#include <cctype>

#include "base/bytes.h"
#include "base/json.h"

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

bool is_urgent(const Message& message) {
  return message.status <= Message::Status::kEvent;
}

/// Gotify's app shows nothing for its default of 0. It plays a sound from 4, and vibrates from 8.
int gotify_priority(const Message& message) {
  return is_urgent(message) ? 8 : 5;
}

std::string ntfy_options(const Receiver& to, const Message& message) {
  const bool good = message.status >= Message::Status::kResolved && !message.others_open;
  const std::string title = default_header(to, "Title", header_text(message.title));
  return default_header(to, "Content-Type", "text/plain; charset=utf-8") + title +
         default_header(to, "Priority", is_urgent(message) ? "high" : "default") +
         default_header(to, "Tags", good ? "white_check_mark" : "warning") +
         option("data-raw", message.text.substr(title.empty() ? 0 : message.in_title));
}

Json slack_body(const Message& message) {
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

/// Discord reads all text as Markdown, except in a code block.
Json discord_body(const Message& message) {
  std::string text = "```\n";
  for (const char c : message.text) text += c == '`' && text.back() == '`' ? '\'' : c;
  return {{"content", text + "\n```"}, {"allowed_mentions", {{"parse", Json::array()}}}};
}

/// Without `wait`, Discord reports no error for a message that it fails to save.
std::string discord_url(const Receiver& to) {
  constexpr std::string_view kSlackRoute = "/slack";
  const std::string url = to.url.substr(0, to.url.find('#'));
  const size_t mark = url.find('?');
  std::string out = url.substr(0, mark);
  if (out.ends_with(kSlackRoute)) out.resize(out.size() - kSlackRoute.size());
  const std::string query = mark == url.npos ? "" : url.substr(mark + 1);
  if (query.find("wait=") != query.npos) return out + "?" + query;
  return out + "?wait=true" + (query.empty() ? "" : "&" + query);
}

Json webhook_body(const Message& message) {
  Json list = Json::array();
  for (const Message::Item& item : message.items) {
    const Incident& one = item.incident;
    list.push_back({{"key", item.id.key},
                    {"episode", item.id.episode},
                    {"revision", one.revision},
                    {"status", to_string(item.status)},
                    {"code", one.code},
                    {"host", one.host},
                    {"title", one.title},
                    {"details", one.details},
                    {"began_ms", item.began().ms}});
  }
  return {{"cluster", message.cluster},
          {"sender", message.sender},
          {"status", to_string(message.status)},
          {"title", message.title},
          {"message", message.text},
          {"priority", gotify_priority(message)},
          {"alerts", list}};
}

Json json_body(Format format, const Message& message) {
  switch (format) {
    case Format::kSlack:
      return slack_body(message);
    case Format::kDiscord:
      return discord_body(message);
    case Format::kGotify:
      return {{"title", message.title},
              {"message", message.text.substr(message.in_title)},
              {"priority", gotify_priority(message)}};
    case Format::kTelegram:  // the URL's query names the chat
      return {{"text", message.text}};
    default:
      return webhook_body(message);
  }
}

}  // namespace

std::string curl_config(const Request& request) {
  const Receiver& to = request.to;
  // Older curls limit only an answer that announces its size. The rate limits any other.
  std::string out = "silent\ngloboff\n" + option("proto", "=http,https") +
                    option("max-time", std::to_string(kRequestTimeout.count())) +
                    option("max-filesize", "1M") + option("limit-rate", "256K") +
                    option("write-out", "\n%{http_code}");
  if (request.is_probe()) return out + "head\n" + option("url", to.origin());
  out += option("url", to.format == Format::kDiscord ? discord_url(to) : to.url);
  for (const std::string& header : to.headers) out += option("header", header);
  if (to.is_heartbeat()) return out;
  if (to.format == Format::kNtfy) return out + ntfy_options(to, request.message);
  return out + default_header(to, "Content-Type", "application/json") +
         option("data-raw", dump_sorted(json_body(to.format, request.message)));
}

}  // namespace kith::alerts
