#include "state/image_pin.h"

#include <doctest/doctest.h>

#include "state/service_spec.h"

using namespace kith;

namespace {

std::string hash_of(char digit) {
  return "sha256:" + std::string(64, digit);
}

std::string spec_with_image(const std::string& image) {
  return R"({"Name":"w","TaskTemplate":{"ContainerSpec":{"Image":")" + image + R"("}}})";
}

/// `rest`: JSON members, each with a leading comma.
ImageInfo inspected(char id, const std::string& rest) {
  return parse_image_info(R"({"Id":")" + hash_of(id) + R"(","RootFS":{"Layers":["l"]})" + rest +
                          "}")
      .value_or(ImageInfo{});
}

}  // namespace

TEST_CASE("image pin: names are compared as engines print them") {
  for (const auto& [text, tagged] : {std::pair("nginx", "nginx:latest"),
                                     {"docker.io/library/nginx:1", "nginx:1"},
                                     {"docker.io/library/a/b", "library/a/b:latest"},
                                     {"reg:5000/library/a", "reg:5000/library/a:latest"},
                                     {"reg:5000/a:2@sha256:1", "reg:5000/a:2"}})
    CHECK(ImageName::parse(text).tagged() == tagged);
}

TEST_CASE("image pin: the content hash ignores IDs, times and empty fields, and never changes") {
  const ImageInfo one = inspected('1', R"(,"Config":{"Cmd":["a"]})");
  CHECK(one.content == "7d678719c56e3185164b48c2b74f85699047ae86037db3a55d6b58bd52101e58");
  CHECK(inspected('2', R"(,"Created":"2024-01-01T00:00:00Z",)"
                       R"("Config":{"Cmd":["a"],"User":"","Env":null,"Labels":{},"Image":"x"})")
            .content == one.content);
  for (const char* other : {R"("Cmd":["b"])", R"("Cmd":["a"],"Volumes":{"/d":{}})",
                            R"("Cmd":["a"],"Healthcheck":{"Test":["NONE"]})"})
    CHECK(inspected('1', R"(,"Config":{)" + std::string(other) + "}").content != one.content);
}

TEST_CASE("image pin: a port counts with its protocol, and the pins of 0.5.0 still match") {
  const ImageInfo bare = inspected('1', R"(,"Config":{"ExposedPorts":{"80":{},"53/udp":{}}})");
  const ImageInfo full = inspected('2', R"(,"Config":{"ExposedPorts":{"80/tcp":{},"53/udp":{}}})");
  CHECK(bare.content == full.content);
  CHECK(full.content == full.former_content);
  CHECK(bare.former_content != bare.content);
  CHECK(ImagePin{"app", bare.former_content.substr(0, 16)}.matches(bare));
}

TEST_CASE("image pin: an engine's times may be in its own zone") {
  const ImageInfo image = inspected('1', R"(,"Created":"1970-01-01T03:00:01.25+02:00",)"
                                         R"("Metadata":{"LastTagTime":"0001-01-01T00:00:00Z"})");
  CHECK(image.created.ms == 3'601'250);
  CHECK(image.tagged.ms == 0);
}

TEST_CASE("image pin: only a digest of the same repository, other than the ID, shows a pull") {
  const auto pin = [](const std::string& digest, const std::string& more = "") {
    return pin_to_image("app", inspected('1', R"(,"RepoDigests":[")" + digest + "\"]" + more), {},
                        "linux/x86_64");
  };
  CHECK(pin("app@" + hash_of('d')).key == std::string(16, 'd'));
  CHECK(pin("app@" + hash_of('d')).applies_to("linux/aarch64"));
  CHECK(pin("other@" + hash_of('d')).built);
  CHECK(pin("app@" + hash_of('1')).built);
  CHECK_FALSE(pin("app@" + hash_of('1')).applies_to("linux/aarch64"));
  CHECK_FALSE(pin("app@" + hash_of('1'), R"(,"Identity":{"Pull":[{}]})").built);
}

TEST_CASE("image pin: a fetched tag is valid for the longest tag, and gives its key back") {
  const ImagePin pin = pin_to_digest("reg:5000/a:" + std::string(128, 't'), hash_of('d'));
  CHECK(ImageName::parse(pin.fetched_tag()).tag.size() == 128);
  CHECK(key_of_fetched_tag(pin.fetched_tag()) == pin.key);
  for (const char* tag :
       {"a:1", "a:1-kith-", "a:1-kith-0123456789abcdeg", "a-kith-0123456789abcdef:1"})
    CHECK(key_of_fetched_tag(tag).empty());
}

TEST_CASE("image pin: it is stored whole, and counts only for its own image name") {
  NodeId node;
  node.key.fill(7);
  const ImagePin pin{"app",
                     std::string(16, 'a'),
                     hash_of('b'),
                     hash_of('c'),
                     std::string(64, 'd'),
                     true,
                     "linux/x86_64",
                     5,
                     {6},
                     {7},
                     node,
                     true,
                     true};
  CHECK(image_pin_of(with_image_pin(spec_with_image("app"), pin)) == pin);
  CHECK_FALSE(image_pin_of(with_image_pin(spec_with_image("other"), pin)));
  CHECK(with_image_pin(R"({"kithimage":{},"KithImage":{}})", std::nullopt) == "{}");
  CHECK(image_pin_of(spec_with_image("app@" + hash_of('d'))) ==
        pin_to_digest("app@" + hash_of('d'), hash_of('d')));
  for (const char* bad : {"[]", "{}", R"({"Name":"a","Key":"x"})", R"({"Name":"a","Size":-1})",
                          R"({"Name":"a","Digest":"sha256:../../0123456789abcdef"})"})
    CHECK_FALSE(image_pin_from_json(bad));
}

TEST_CASE("image pin: another image is another template, but a pin of what runs is not") {
  const std::string plain = spec_with_image("app");
  const auto template_with = [&](const ImagePin& pin) {
    return task_template_of(with_image_pin(plain, pin)).value();
  };
  ImagePin pin = pin_to_digest("app", hash_of('1'));
  const std::string first = template_with(pin);
  CHECK(first != template_with(pin_to_digest("app", hash_of('2'))));
  pin.size = 5;
  CHECK(template_with(pin) == first);
  pin.adopted = true;
  CHECK(template_with(pin) == task_template_of(plain).value());
  CHECK(template_with({"app"}) == task_template_of(plain).value());
}
