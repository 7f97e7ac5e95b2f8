#include "snapshots/exclusions.h"

#include <doctest/doctest.h>

#include "base/path_pattern.h"
#include "snapshots/setting.h"
#include "state/in_place.h"

namespace kith::exclusions_test {
namespace {

/// `item`: a path, or the name of a volume.
bool excludes(const std::string& pattern, const std::string& item, const std::string& path) {
  const auto kind = item.starts_with('/') ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume;
  const ItemExclusion exclusion = exclusion_of({kind, item}, {pattern}, {});
  return !exclusion.whole.empty() || std::ranges::any_of(exclusion.below, [&](const auto& text) {
    return PathPattern::parse(text).value().covers(path);
  });
}

Result<SnapshotSetting> changed(const std::string& json,
                                const SnapshotSetting& base = {
                                    {{{"RESTIC_REPOSITORY", "/r"}, {"RESTIC_PASSWORD", "p"}}}}) {
  return snapshot_setting_from_json(json, base);
}

TEST_CASE("exclusions: a pattern matches whole names, at any depth or from the host's top") {
  CHECK(excludes("*.tmp", "/srv/app", "a/b.tmp"));
  CHECK_FALSE(excludes("*.tmp", "/srv/app", "a/b.tmpl"));
  CHECK(excludes("cache/", "db", "x/cache/y"));
  CHECK_FALSE(excludes("cache", "db", "x/cached"));
  CHECK(excludes("db/logs", "db", "logs/1"));
  CHECK_FALSE(excludes("db/logs", "web", "logs/1"));
  CHECK(excludes("/srv/*/thumbs", "/srv/app", "thumbs/1"));
  CHECK_FALSE(excludes("/srv/*/thumbs", "/srv/app", "x/thumbs"));
  CHECK(excludes("/srv/**/thumbs", "/srv/app", "x/thumbs"));
  CHECK_FALSE(excludes("/db/logs", "db", "logs"));
  CHECK(excludes("/srv", "/srv/app", "x"));
  CHECK(excludes("cache", "/srv/cache", "x"));
  CHECK_FALSE(excludes("cache", "/mnt/cache/app", "x"));
  CHECK(excludes("/srv/media/films", "/srv/media/.kith-rest-nas", "films/x"));
  CHECK(excludes("media/films", "/srv/media/.kith-rest-nas", "films/x"));
  CHECK_FALSE(excludes("/srv/media/films", "/srv/media/.kith-rest-nas", "photos"));
  CHECK_FALSE(excludes("cache", "/mnt/cache/.kith-rest-nas", "x"));
  CHECK_FALSE(excludes(".*", "/srv/media/.kith-rest-nas", "x"));
  CHECK_FALSE(excludes("*.json", kDefinitionsLink + std::string("/wiki"), "containers.json"));
  CHECK(excludes(PathPattern::literal("/a[1]*/x"), "/a[1]*", "x"));
  CHECK_FALSE(excludes(PathPattern::literal("/a[1]*/x"), "/a1", "x"));
  for (const char* bad : {"/", "*", "**/*", "!keep", "a[", "a\\", "./data", "../x", "~/x"})
    CHECK_FALSE(check_exclude_patterns({bad}));
}

TEST_CASE("setting: patterns, options and the limit are stored, kept and cleared") {
  const SnapshotSetting first =
      changed(R"({"exclude":["*.tmp"],"options":["s3.region=a,b"],"limit_upload":"500"})").value();
  const SnapshotSetting kept =
      changed(R"({"at":"@daily"})", changed(to_json(first)).value()).value();
  CHECK(kept.exclude == std::vector<std::string>{"*.tmp"});
  CHECK(kept.repository.options == std::vector<std::string>{"s3.region=a,b"});
  CHECK(kept.repository.limit_upload == 500);
  const SnapshotSetting cleared =
      changed(R"({"exclude":[""],"options":[""],"limit_upload":"0"})", kept).value();
  CHECK(cleared.exclude.size() + cleared.repository.options.size() +
            cleared.repository.limit_upload ==
        0);
  for (const char* bad : {R"({"limit_upload":"2MB"})", R"({"limit_upload":"-1"})",
                          R"({"options":["region=a.b"]})", R"({"options":["s3.region"]})"})
    CHECK_FALSE(changed(bad));
}

TEST_CASE("setting: keys and certificates lose their CRLF and byte-order mark") {
  const Repository repository =
      changed(R"({"env":{"RESTIC_REPOSITORY":"sftp:a@b:c","RESTIC_PASSWORD":"p"},
                  "files":{"RESTIC_CACERT":"\ufeffa\r\nb\r\n"},
                  "ssh_key":"\ufeffa\r\nb\r\n","known_hosts":"a\rb\r"})")
          .value()
          .repository;
  for (const std::string& text :
       {repository.ssh_key, repository.known_hosts, repository.files.at("RESTIC_CACERT")})
    CHECK(text == "a\nb\n");
}

}  // namespace
}  // namespace kith::exclusions_test
