#include "state/backup.h"

#include <doctest/doctest.h>
#include <algorithm>

namespace kith::backup_test {
namespace {

const ClusterKey& key(uint8_t seed) {
  static std::array<ClusterKey, 4> keys;
  keys[seed].secret.fill(seed);
  return keys[seed];
}

Backup some() {
  return {"home",
          "h1",
          "2026-01-02T03:04:05Z",
          {{"service/web", Stamp{123456789}, R"({"a":"sesame"})"}, {"secret/s", Stamp{1}, "{}"}}};
}

/// Also checks the announced size, and that no piece grows with the backup.
std::string seal_backup(const Backup& backup, const ClusterKey& with) {
  BackupSnapshot snapshot{backup.cluster, backup.node, backup.made, {}};
  for (const Backup::Entry& entry : backup.entries)
    snapshot.documents.push_back(std::make_shared<const Document>(
        Document{entry.key, {entry.stamp, {}, 0}, {}, false, entry.body}));
  BackupWriter writer(std::move(snapshot), with);
  std::optional<size_t> size;
  while (!size) size = writer.measure();
  std::string text;
  for (std::string piece; !(piece = writer.next()).empty(); text += piece)
    CHECK(piece.size() < 3 * BackupWriter::kPieceBytes);
  CHECK(text.size() == *size);
  return text;
}

std::string refusal(const std::string& text, const ClusterKey& with) {
  const auto opened = open_backup(text, std::array{with});
  return opened ? "" : opened.error().message;
}

TEST_CASE("backup: what is sealed comes back, and shows nothing of itself") {
  const std::string text = seal_backup(some(), key(1));
  CHECK(text.find("sesame") == std::string::npos);
  CHECK(text.find("web") == std::string::npos);
  CHECK(text.starts_with(R"({"cluster":"home","documents":2,)"));
  const auto opened = open_backup(text, std::array{key(2), key(1)});
  REQUIRE(opened);
  CHECK(opened->cluster == "home");
  CHECK(opened->node == "h1");
  CHECK(opened->made == "2026-01-02T03:04:05Z");
  REQUIRE(opened->entries.size() == 2);
  CHECK(opened->entries[0].key == "service/web");
  CHECK(opened->entries[0].stamp == Stamp{123456789});
  CHECK(opened->entries[0].body == R"({"a":"sesame"})");
  CHECK(seal_backup(some(), key(1)) != text);
}

TEST_CASE("backup: every length of header, piece and file decrypts") {
  const auto round_trip = [](const Backup& backup) {
    const auto opened = open_backup(seal_backup(backup, key(1)), std::array{key(1)});
    REQUIRE(opened);
    CHECK(std::ranges::equal(opened->entries, backup.entries, {}, &Backup::Entry::body,
                             &Backup::Entry::body));
  };
  Backup large;
  round_trip(large);
  for (size_t extra = 0; extra < 64; ++extra) {
    round_trip({std::string(extra, 'c'), "", "", {{"k", Stamp{1}, std::string(extra, 'x')}}});
    large.entries.push_back({"k", Stamp{1}, std::string(BackupWriter::kPieceBytes + extra, 'x')});
  }
  large.entries.push_back({"future/binary", Stamp{1}, "\xff\x01\"\\"});
  round_trip(large);
}

TEST_CASE("backup: a file that is cut off anywhere is refused") {
  const std::string text = seal_backup(some(), key(1));
  for (size_t size = 0; size <= text.find_last_not_of("=\n"); ++size)
    CHECK_FALSE(open_backup(text.substr(0, size), std::array{key(1)}));
}

TEST_CASE("backup: what cannot be opened says why") {
  const std::string text = seal_backup(some(), key(1));
  CHECK(refusal("", key(1)) == "is not a kith backup");
  CHECK(refusal("{}\n", key(1)) == "is not a kith backup");
  CHECK(refusal("services:\n  web: {}\n", key(1)) == "is not a kith backup");
  CHECK(refusal("{\"kith_backup\":2}\nx\n", key(1))
            .starts_with("is a backup of format 2, but this kith reads only format 1"));
  const std::string other = refusal(text, key(2));
  CHECK(other.starts_with("is encrypted with key "));
  CHECK(other.find("--key-file") != std::string::npos);
  CHECK(refusal(text.substr(0, text.size() / 2), key(1)).starts_with("is damaged"));
  // Each byte counts, those of the first line too.
  for (const char* part : {"home", "h1", "2026-01"}) {
    std::string changed = text;
    changed[changed.find(part)] = 'X';
    INFO(changed.substr(0, 200) << ": " << refusal(changed, key(1)));
    CHECK(refusal(changed, key(1)).starts_with("is damaged: it was changed"));
  }
  std::string changed = text;
  char& last = changed[changed.size() - 10];
  last = last == 'A' ? 'B' : 'A';
  CHECK(refusal(changed, key(1)).starts_with("is damaged"));
}

}  // namespace
}  // namespace kith::backup_test
