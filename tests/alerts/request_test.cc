#include "alerts/request.h"

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

namespace kith::alerts {
namespace {

Result<Receiver> receiver_at(const std::string& address, const char* format = "ntfy") {
  return parse_receiver("phone", nlohmann::json{{"format", format}, {"address", address}}.dump());
}

TEST_CASE("alerts: a bad address is refused without being quoted") {
  for (const auto& [address, why] : std::map<std::string, std::string>{
           {"\n", "the input is empty"},
           {"ntfy.example/sesame", "line 1 is not a URL"},
           {"ftp://example/sesame", "line 1 is not a URL"},
           {"https:///sesame", "line 1 is not a URL"},
           {"https://sesame.example/", "line 1 names no topic"},
           {"https://example/a\n\n@sesame", "line 3 is not a header"},
           {"https://example/a\nhttps://example/sesame", "line 2 is not a header"},
           {"https://example/a\nA: b\rsesame", "line 2 contains a control character"},
           {"https://example/sesame" + std::string(5000, 'a'),
            "the URL and the headers are longer"}}) {
    const auto receiver = receiver_at(address);
    REQUIRE(!receiver);
    CHECK(receiver.error().message.starts_with(why));
    CHECK(receiver.error().message.find("sesame") == std::string::npos);
  }
}

TEST_CASE("alerts: a probe carries no login, path or header") {
  const auto to = receiver_at("https://me:sesame@example:81/sesame\r\nToken: sesame\r\n");
  const std::string config = curl_config({Request::Kind::kProbe, to.value()});
  CHECK(config.ends_with("head\nurl = \"https://example:81\"\n"));
  CHECK(config.find("sesame") == std::string::npos);
}

TEST_CASE("alerts: text stays text") {
  const Message message{.title = "=?a", .text = "@here \"\nurl = \\ <!channel> & db@1"};
  const auto config = [&](const char* format) {
    return curl_config({Request::Kind::kMessage,
                        receiver_at("https://example/a\npriority: 5", format).value(), message});
  };
  CHECK(config("ntfy").ends_with(R"(header = "Title: =?UTF-8?B?PT9h?="
header = "Tags: white_check_mark"
data-raw = "@here \"\nurl = \\ <!channel> & db@1"
)"));
  CHECK(config("slack").find("@\u200b"
                             R"(here \\\"\\nurl = \\\\ &lt;!channel&gt; &amp; db@1\")") !=
        std::string::npos);
  CHECK(plain_line("a\r\n\xff", 20) == R"(a\u000d\n\xff)");
  CHECK(plain_line("äääää", 8) == "ää...");
}

TEST_CASE("alerts: only a 2xx answer is a delivery") {
  CHECK(curl_outcome(Request::Kind::kMessage, 0, "204"));
  for (const char* answer : {"301", "401", "429", "500", "000", ""})
    CHECK(!curl_outcome(Request::Kind::kMessage, 0, answer));
  CHECK(curl_outcome(Request::Kind::kProbe, 0, "404"));
}

TEST_CASE("alerts: a damaged record loses only what is unreadable") {
  CHECK(record_from_json("[") == Record{});
  const Record record = record_from_json(R"({"attempts":3,"incidents":[7,
      {"key":"a","episode":1,"state":9},{"key":"b","episode":1,"state":1,"began":-1,"told":[{}]}]})");
  CHECK(record.incidents == Incidents{{{"b"}, {}}});
}

}  // namespace
}  // namespace kith::alerts
