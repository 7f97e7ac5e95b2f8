#include "alerts/outcome.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <vector>

#include "alerts/request.h"
#include "base/json.h"
#include "state/json_read.h"

namespace kith::alerts {
namespace {

constexpr size_t kMaxAnswer = 200;
constexpr size_t kMaxReadBody = size_t{64} * 1024;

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

const char* status_hint(int http) {
  return http / 100 == 3              ? " (a redirect; give the final URL)"
         : http == 401 || http == 403 ? " (check the token or password)"
         : http == 404                ? " (check the URL)"
         : http == 429                ? " (too many requests)"
                                      : "";
}

/// Runs of letters and digits, and what lies between them.
std::vector<std::string> split_words(const std::string& text) {
  const auto in_word = [](unsigned char c) { return std::isalnum(c) != 0; };
  std::vector<std::string> out;
  for (const char c : text) {
    if (out.empty() || !in_word(c) || !in_word(out.back().back())) out.emplace_back();
    out.back() += c;
  }
  return out;
}

/// Some servers repeat the request, so each word of the URL and of the headers' values becomes `*`.
std::string without_secrets(const std::string& text, const Receiver& to) {
  constexpr size_t kShortest = 3;
  constexpr size_t kDistinct = 6;  // such a word is also found within another, as after %2F
  constexpr std::array<std::string_view, 3> kPublic = {"message", "token", "chat"};
  std::string address = to.url;
  for (const std::string& header : to.headers) address += header.substr(header.find(':'));
  std::vector<std::string> secrets = split_words(address);
  std::erase_if(secrets, [&](const std::string& word) {
    return word.size() < kShortest || std::ranges::count(kPublic, word) != 0;
  });
  std::string out;
  for (const std::string& word : split_words(text)) {
    const bool secret = std::ranges::any_of(secrets, [&](const std::string& one) {
      return one.size() < kDistinct ? word == one : word.find(one) != word.npos;
    });
    out += secret ? "*" : word;
    if (out.size() > kMaxAnswer) break;
  }
  return out;
}

/// The reason in a body of JSON or plain text. A web page has none.
std::string reason_in(std::string_view body, const Receiver& to) {
  std::string out;
  if (const auto json = parse_object(body)) {
    json_read::Fault ignored;
    // Gotify, Telegram, Discord, Uptime Kuma, ntfy
    for (const char* key : {"errorDescription", "description", "message", "msg", "error"})
      if (out.empty()) json_read::Value(&*json, "", ignored)[key].read(out);
  } else if (!body.starts_with('<')) {
    out = body.substr(0, body.find_first_of("\r\n"));
  }
  return plain_line(without_secrets(out, to), kMaxAnswer);
}

/// An answer with a status of 2xx.
Outcome read_success(int http, std::string_view body, const Receiver& to) {
  using enum Outcome::Kind;
  if (body == "OK (not found)")
    return {kRefused, "Healthchecks knows no such check (check the URL)", std::string(body)};
  if (body == "OK (rate limited)")
    return {kThrottled, "Healthchecks ignored the ping (it takes five a minute)",
            std::string(body)};
  const Json json = parse_object(body).value_or(Json::object());
  for (const char* key : {"ok", "success"})
    if (json.contains(key) && json.at(key) == false)
      return {kRefused, "the server reported a failure", reason_in(body, to)};
  const bool confirmed = to.format == Format::kGotify     ? json.contains("id")
                         : to.format == Format::kDiscord  ? json.contains("id") || http == 204
                         : to.format == Format::kTelegram ? json.contains("ok")
                                                          : true;
  if (confirmed) return {};
  return {kRefused,
          "the answer is not that of a " + std::string(to_string(to.format)) +
              " server (check the URL, and any login page before it)",
          reason_in(body, to)};
}

}  // namespace

std::string with_answer(const std::string& error, const std::string& answer) {
  return answer.empty() ? error : error + ": \"" + answer + "\"";
}

Outcome curl_outcome(const Request& request, int status, std::string_view output) {
  using enum Outcome::Kind;
  const size_t last_line = output.rfind('\n') + 1;
  int http = 0;
  std::from_chars(output.data() + last_line, output.data() + output.size(), http);
  std::string_view body = output.substr(0, std::min(last_line, kMaxReadBody));
  body = body.substr(0, body.find_last_not_of(" \t\r\n") + 1);
  body.remove_prefix(std::min(body.find_first_not_of(" \t\r\n"), body.size()));

  // Some proxies close the connection for a path that they do not serve.
  if (http == 0 && status != 52 && status != 56 && status != 92)
    return {kUnreachable, curl_failure(status)};
  const bool doubtful = http == 0 || (http >= 502 && http <= 504);  // only a proxy was reached
  if (request.kind == Request::Kind::kProbe || (request.is_probe() && !doubtful)) return {};
  if (http == 0) return {kRefused, curl_failure(status)};
  if (http / 100 == 2) return read_success(http, body, request.to);
  return {http == 429 ? kThrottled : kRefused,
          "the server answered HTTP " + std::to_string(http) + status_hint(http),
          reason_in(body, request.to)};
}

}  // namespace kith::alerts
