#include "alerts/request.h"

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "state/data_doc.h"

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

TEST_CASE("alerts: a file reads the same however it was saved, and is stored in the plain form") {
  const std::string plain = "https://example/a\nToken: b";
  std::string little = "\xff\xfe";
  std::string big = "\xfe\xff";
  for (const char c : plain + "\r\n") {
    little += {c, '\0'};
    big += {'\0', c};
  }
  for (const std::string& file :
       {"\ufeff" + plain, std::string("https://example/a\u00a0\r\nToken:\tb\r\n"),
        std::string("# phone\n\"https://example/a\" \n\nToken: b"), little, big}) {
    const std::string stored = to_setting(receiver_at(address_in_file(file).value()).value());
    CHECK(nlohmann::json::parse(stored)["address"] == plain);
    CHECK(parse_receiver("phone", stored).value().delay == std::chrono::minutes(2));
  }
  CHECK(address_in_file(little + "\xe4" + '\0').value().ends_with("ä"));
  CHECK(!address_in_file(little + "\xe4"));
  CHECK(!address_in_file(little + "\x01\xd8"));
  CHECK(!address_in_file(little + std::string(kMaxAddressBytes, '\0')));
}

TEST_CASE("alerts: a setting of 0.3.0 is owed a test, and one added with --no-test is not") {
  Receiver receiver = receiver_at("https://example/a").value();
  CHECK(!receiver.tested_by.empty());
  receiver.tested_by.clear();
  CHECK(parse_receiver("phone", to_setting(receiver)).value().tested_by.empty());
}

const std::string kDiscordUrl = "https://discord.example/api/webhooks/123456789012345678/sesame";

TEST_CASE("alerts: without a format, the URL decides") {
  for (const auto& [address, format] : std::map<std::string, Format>{
           {"https://example/message", Format::kNtfy},
           {"https://example/api/webhooks/7/a", Format::kNtfy},
           {"https://hc-ping.com/a/fail", Format::kNtfy},
           {"https://example/gotify/message?token=a", Format::kGotify},
           {"https://example/message\nx-gotify-key: a", Format::kGotify},
           {kDiscordUrl + "?thread_id=1", Format::kDiscord},
           {"https://example/bot1:a/sendMessage?chat_id=2", Format::kTelegram},
           {"https://hooks.slack.com/services/a", Format::kSlack}})
    CHECK_MESSAGE(receiver_at(address, "").value().format == format, address);
  CHECK(receiver_at(kDiscordUrl, "slack").value().format == Format::kSlack);
  CHECK(receiver_at("https://hc-ping.com/a", "").error().message.ends_with("Add --heartbeat"));
  CHECK(!receiver_at("https://example?token=a", "gotify"));
}

TEST_CASE("alerts: Gotify gets a priority that rings, and Discord a message that it confirms") {
  const auto sends = [](const std::string& url, const char* format, Message::Status status,
                        const std::string& part) {
    const Message message{.status = status, .text = "@all ```a_b_ > c"};
    return curl_config({Request::Kind::kMessage, receiver_at(url, format).value(), message})
               .find(part) != std::string::npos;
  };
  using enum Message::Status;
  for (const char* format : {"gotify", "json"}) {
    CHECK(sends("https://example/message", format, kFiring, R"(\"priority\":8)"));
    CHECK(sends("https://example/message", format, kTest, R"(\"priority\":5)"));
  }
  CHECK(sends(kDiscordUrl + "/slack?thread_id=1", "", kTest, "/sesame?wait=true&thread_id=1\""));
  CHECK(sends(kDiscordUrl, "", kTest,
              R"({\"parse\":[]},\"content\":\"```\\n@all `'`a_b_ > c\\n```\"})"));
  CHECK(sends("https://example/bot1:a/sendMessage", "", kTest, R"(a_b_ > c\"})"));
}

TEST_CASE("alerts: the answer's body decides too, and its reason is kept without the secrets") {
  using enum Outcome::Kind;
  struct Row {
    const char* format;
    const char* output;
    Outcome::Kind kind;
    const char* answer = "";
  };
  for (const auto& [format, output, kind, answer] :
       std::vector<Row>{{"json", "\n204", kAccepted},
                        {"json", "<html>\n200", kAccepted},
                        {"json", "\n301", kRefused},
                        {"json", "\n000", kUnreachable},
                        {"json", "", kUnreachable},
                        {"json", "<html>sorry\n500", kRefused},
                        {"json", "Cannot POST /message?token=sesame\n404", kRefused,
                         "Cannot POST /message?token=*"},
                        {"json", "wrong key s3cret\x1b\nmore\n403", kRefused, "wrong key *\\u001b"},
                        {"slack",
                         R"({"ok":false,"error":"no_channel"})"
                         "\n200",
                         kRefused, "no_channel"},
                        {"heartbeat", "OK\n200", kAccepted},
                        {"heartbeat", "OK (not found)\n\n200", kRefused, "OK (not found)"},
                        {"heartbeat", "OK (rate limited)\n200", kThrottled, "OK (rate limited)"},
                        {"gotify",
                         R"({"id":7})"
                         "\n200",
                         kAccepted},
                        {"gotify", "<html>Log in\n200", kRefused},
                        {"gotify",
                         R"({"error":"Unauthorized","errorDescription":"no token"})"
                         "\n401",
                         kRefused, "no token"},
                        {"discord",
                         R"({"message":"Slow down","retry_after":1})"
                         "\n429",
                         kThrottled, "Slow down"},
                        {"telegram",
                         R"({"ok":true})"
                         "\n200",
                         kAccepted}}) {
    CAPTURE(std::string(output));
    const auto to = receiver_at("https://example/message?token=sesame\nKey: s3cret", format);
    const Outcome outcome = curl_outcome({Request::Kind::kMessage, to.value()}, 0, output);
    CHECK(outcome.kind == kind);
    CHECK(outcome.answer == answer);
    CHECK(outcome.error.empty() == outcome.accepted());
  }
  CHECK(curl_outcome({Request::Kind::kCheck, {}}, 56, "\n000").kind == kRefused);
  CHECK(curl_outcome({Request::Kind::kProbe, {}}, 0, "HTTP/1.1 404\r\n\r\n\n404").accepted());
}

TEST_CASE("alerts: a damaged record loses only what is unreadable") {
  CHECK(record_from_json("[") == Record{});
  const Record record = record_from_json(R"({"attempts":3,"incidents":[7,
      {"key":"a","episode":1,"state":9},{"key":"b","episode":1,"state":1,"began":-1,"told":[{}]}]})");
  CHECK(record.incidents == Incidents{{{"b"}, {}}});
}

}  // namespace
}  // namespace kith::alerts
