#include "copier/tree/file_list.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "trees.h"

namespace kith::copier::file_list_test {
namespace {

namespace fs = std::filesystem;

/// `copy` is listed, and `source` is its primary.
struct Copied : Trees {
  void add(const std::string& path, const std::string& text) const {
    put_file(source + "/" + path, text);
    put_file(copy + "/" + path, text);
    fs::last_write_time(copy + "/" + path, fs::last_write_time(source + "/" + path));
  }
  UnmatchedFiles compare() {
    FileList list(*open_tree(copy));
    UnmatchedFiles out;
    for (Bytes piece; !(piece = list.next().value()).empty(); ++pieces)
      out += match_files(*open_tree(source), piece).value();
    return out;
  }
  int pieces = 0;
};

}  // namespace

TEST_CASE_FIXTURE(Copied, "file list: each file that the other tree lacks is found") {
  add("2024/album", "photo");
  add("odd \xff\n", "");
  for (const std::string& top_folder : {source, copy})
    fs::create_symlink("2024", top_folder + "/latest");
  put_file(source + "/2025/album", "only the primary has it");
  fs::create_directory(copy + "/empty");
  REQUIRE(compare().missing.count + compare().changed.count == 0);
  const std::string album = source + "/2024/album";
  const auto written = fs::last_write_time(album);
  bool missing = true;
  SUBCASE("removed") fs::remove_all(source + "/2024");
  SUBCASE("a folder has its name") fs::remove(album), fs::create_directory(album);
  SUBCASE("only a link leads to it") {
    fs::rename(source + "/2024", source + "/moved");
    fs::create_symlink("moved", source + "/2024");
  }
  SUBCASE("rewritten")
  missing = false, fs::last_write_time(album, written + std::chrono::nanoseconds(1));
  SUBCASE("emptied")
  missing = false, fs::resize_file(album, 0), fs::last_write_time(album, written);
  const UnmatchedFiles found = compare();
  CHECK(found.missing.count + found.changed.count == 1);
  CHECK((missing ? found.missing : found.changed).example == "2024/album");
}

TEST_CASE_FIXTURE(Copied, "file list: a large tree comes in pieces, and none is left out") {
  constexpr int kFiles = 1500;
  for (int i = 0; i < kFiles; ++i)
    put_file(copy + "/" + std::to_string(i % 3) + "/" + std::string(240, 'n') + std::to_string(i),
             "");
  CHECK(compare().missing.count == kFiles);
  CHECK(pieces > 1);
}

TEST_CASE_FIXTURE(Copied, "file list: a damaged piece is an error") {
  Bytes outside;
  encode({Op::Kind::kPut, 0, "../secret", {.kind = Entry::Kind::kFile}}, outside);
  for (const Bytes& piece : {Bytes{1}, Bytes(9, 0xff), outside})
    CHECK(match_files(*open_tree(source), piece).error().code == ErrorCode::kInvalid);
}

}  // namespace kith::copier::file_list_test
