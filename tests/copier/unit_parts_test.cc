// The parts of a unit: their checkpoint, and their rest.

#include <doctest/doctest.h>
#include <unistd.h>

#include "copier/content.h"
#include "copier/jobs.h"
#include "copier/left_volumes.h"
#include "copier/receive/earlier.h"
#include "counter.h"
#include "io/loop.h"

namespace kith::copier::unit_parts_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using doctest::Contains;

/// The projects `blog` with the volume `www`, and `shop` with the volume `db`.
struct TwoProjects {
  bool start() {
    if (!run.mounted() || file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs root, and TMPDIR on ext4, XFS or Btrfs"), false;
    fs::create_directories(files.fresh);
    fs::create_symlink(trees.outside, kDefinitionsLink);
    put_file(www + "/page", "first");
    put_file(a.volume + "/rows", "0");
    a.items.clear();
    for (const LinkPart& part : parts) {
      put_file(part.items.front().name + "/containers.json", "{}");
      clear(part);
      a.items.insert(a.items.end(), part.items.begin(), part.items.end());
    }
    std::ranges::sort(a.items);
    b.items = a.items;
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    for (LinkPart& part : parts) std::ranges::sort(part.items);
    return true;
  }
  void clear(const LinkPart& part) const {
    const StorageItem& definition = *std::ranges::find_if(part.items, is_definition);
    must(replace_file(
        files.clearance(definition),
        to_json(Clearance{
            random_number(), {b.identity.id()}, {part.items.begin(), part.items.end()}})));
  }
  DataJobEnd checkpoint() {
    DataJob job{.name = "host-a", .copying = Copying::kAll};
    for (const StorageItem& item : a.items) job.trees.push_back({item});
    for (const LinkPart& part : parts) job.parts.push_back(part.items);
    a.copier->clearance_comes = 300ms;
    return answer_data_job(*a.copier, job);
  }
  [[nodiscard]] std::string copy_on_b(const StorageItem& item) const {
    return b.copier->places.locate(item, b.copier->ledger.find(item).value_or(Copy{}));
  }
  [[nodiscard]] static Instant current_at(const TestHost& host, const LinkPart& part) {
    for (const CopyLink& link : host.copier->links.all())
      if (link.part && link.items == part.items) return link.current_at;
    return Instant::min();
  }

  TestDisk run{"/run", 0};
  Trees trees;
  Freezer freezer{trees.top};
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
  const HostUnit unit{"host-a"};
  const UnitFiles files{unit.name};
  const std::string www = a.root + "/volumes/www/_data";
  const StorageItem site{StorageItem::Kind::kVolume, "www"};
  std::vector<LinkPart> parts = {{{unit.definition("blog"), site}},
                                 {{unit.definition("shop"), a.item}}};
};

}  // namespace

TEST_CASE_FIXTURE(TwoProjects, "parts: a checkpoint leaves out all of a project in trouble") {
  if (!start()) return;
  CHECK(checkpoint().checkpoint.gaps.empty());
  std::string why;
  SUBCASE("its volume has vanished") {
    fs::remove_all(parent_of(www));
    why = "volume www was removed";
  }
  SUBCASE("it has no clearance") {
    fs::remove(files.clearance(unit.definition("blog")));
    why = "the containers of blog are not recorded yet";
  }
  SUBCASE("it cannot be read") {
    std::string deep = www;
    for (size_t i = 0; i <= kMaxDepth; ++i) deep += "/d";
    fs::create_directories(deep);
    why = "volume www: /d/d";
  }
  const Checkpoint taken = checkpoint().checkpoint;
  CHECK(std::ranges::equal(taken.trees, parts[1].items, {}, &DataTree::item));
  REQUIRE(taken.gaps.size() == 1);
  CHECK(taken.gaps[0].c_str() == Contains(("blog: " + why).c_str()));
  CHECK(taken.left_out.contains(site));

  fs::remove(files.clearance(unit.definition("shop")));
  CHECK(checkpoint().error.message != "");
}

TEST_CASE_FIXTURE(TwoProjects, "parts: a left volume lies where Docker deletes nothing") {
  if (!start()) return;
  const auto leave = [&](Items left) {
    a.copier->links.set_orders({{}, {}, std::move(left)},
                               {a.identity, KeyRing(ClusterKey::generate()), {}});
    must(shelter_left_volumes(*a.copier));
  };
  leave(parts.front().items);
  CHECK(sheltered_volumes(a.root) == Items{site});
  CHECK(fs::canonical(www) == fs::canonical(a.root) / "kith-left/www");
  CHECK(a.copier->places.locate(site, *a.copier->ledger.find(site)) == www);
  SUBCASE("it is no longer left") leave({});
  SUBCASE("a job comes first") {
    a.run({.kind = CopyJob::Kind::kResume, .items = {}});
    CHECK(fs::is_symlink(www));
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  }
  SUBCASE("a container runs on it") {
    leave({});
    a.run_container("c1", getpid(), www);
    leave({site});
  }
  SUBCASE("a restore is staged") {
    must(a.copier->ledger.change([&](LedgerState& state) {
      return state.replacements.push_back({.id = "r1", .swaps = {{site, www, www}}}), Status{};
    }));
    leave({site});
  }
  SUBCASE("a crash has come before the exchange") {
    leave({});
    fs::create_directory(a.root + "/kith-left");
    fs::create_symlink("../../kith-left/www", a.root + "/kith-left/www");
    leave({});
  }
  SUBCASE("a crash has come before the link") {
    fs::remove(www);
    leave({site});
    CHECK(fs::is_symlink(www));
    leave({});
  }
  CHECK_FALSE(fs::is_symlink(www));
  CHECK(read_file(www + "/page").value_or("") == "first");
  CHECK_FALSE(fs::exists(a.root + "/kith-left"));
}

TEST_CASE_FIXTURE(TwoProjects, "parts: a sender goes on while its volume is sheltered") {
  if (!start()) return;
  const TestLink link(a, b, 30ms, parts);
  link.wait_current();
  const uint64_t content = a.copier->ledger.find(site).value_or(Copy{}).content;
  const SendOrder order = *a.copier->links.send_order(a.items, b.identity.id());
  for (const Items& left : {Items{site}, Items{}}) {
    a.copier->links.set_orders({{order}, {}, left}, a.copier->links.credentials());
    must(shelter_left_volumes(*a.copier));
    REQUIRE(sheltered_volumes(a.root) == left);
    const std::string text = "with " + std::to_string(left.size());
    put_file(www + "/page", text);
    link.wait_until([&] { return read_file(copy_on_b(site) + "/page").value_or("") == text; });
  }
  CHECK(a.copier->ledger.find(site).value_or(Copy{}).content == content);
  CHECK(b.kept().empty());
}

TEST_CASE_FIXTURE(TwoProjects, "parts: the standby copy of a deleted entry expires") {
  if (!start()) return;
  const StorageItem entry{StorageItem::Kind::kPath, trees.source + "/dump"};
  Places& places = b.copier->places;
  must(places.begin_standby(entry, {.round = 1, .path = entry.name}));
  put_file(copy_on_b(entry) + "/rows", "of Monday");
  places.mark_absence(entry, {}, "nas");
  b.items = {entry};
  b.run({.kind = CopyJob::Kind::kSetAside, .items = {}});
  CHECK_FALSE(b.copier->ledger.find(entry));
  CHECK_FALSE(fs::is_symlink(entry.name));
  REQUIRE(b.kept().size() == 1);
  CHECK(read_file(b.kept().front().path + "/rows").value_or("") == "of Monday");
  expire_earlier(*b.copier, {read_now().wall.ms + (kEarlierStays + 1s) / 1ms});
  CHECK(b.kept().empty());
  CHECK(fs::is_empty(trees.source));
}

TEST_CASE_FIXTURE(TwoProjects,
                  "parts: an entry that is only read can be replaced by an empty one") {
  if (!start()) return;
  const StorageItem entry{StorageItem::Kind::kPath, trees.source + "/logs"};
  put_file(entry.name + "/today", "text");
  a.items = {entry};
  a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  SendOrder order{a.items, b.identity.id(), {}, {}};
  order.parts = {{a.items}};
  a.copier->links.set_orders({{order}, {}}, {a.identity, KeyRing(ClusterKey::generate()), {}});
  REQUIRE(open_content(*a.copier, entry));
  fs::rename(entry.name, entry.name + ".1");
  fs::create_directory(entry.name);
  CHECK_FALSE(open_content(*a.copier, entry));
  // The rest makes the mount read-only.
  a.run_container("c1", getpid(), trees.source + R"(","RW":false,"Mode":"ro)");
  const auto content = open_content(*a.copier, entry);
  REQUIRE(content);
  CHECK(content->path == entry.name);
}

TEST_CASE_FIXTURE(TwoProjects, "parts: those at rest stay current without their threads") {
  if (!start()) return;
  TestLink link(a, b, 200ms, parts);
  const auto all_rest = [&] {
    link.wait_until([&] { return a.copier->lookout.dozing() == parts.size(); });
  };
  const auto stays_current = [&](const LinkPart& part) {
    link.wait_until([&, begun = read_now().mono + 500ms] {
      return current_at(a, part) > begun && current_at(b, part) > begun;
    });
  };
  all_rest();
  std::ranges::for_each(parts, stays_current);

  put_file(a.volume + "/rows", "1");
  link.wait_until([&, written = read_now().mono] { return current_at(b, parts[1]) > written; });
  link.wait_until([&] { return read_file(b.path() + "/rows").value_or("") == "1"; });

  // No inotify watch hears of this.
  fs::remove(files.clearance(unit.definition("blog")));
  const Instant withdrawn = read_now().mono;
  stays_current(parts[1]);
  CHECK(current_at(a, parts[0]) < withdrawn);
  CHECK(current_at(b, parts[0]) < withdrawn);
  clear(parts[0]);
  all_rest();

  put_file(b.path() + "/rows", "damaged");
  link.wait_until([&] { return read_file(b.path() + "/rows").value_or("") == "1"; });
}

TEST_CASE_FIXTURE(TwoProjects, "parts: a write wakes one at rest before the lookout does") {
  if (!start()) return;
  const TestLink link(a, b, 1s, parts);
  const auto sends_at_once = [&] {
    link.wait_until([&] { return a.copier->lookout.dozing() == parts.size(); });
    return link.sends_at_once([&] { put_file(a.volume + "/rows", random_id()); },
                              [&] { return current_at(a, parts[1]); });
  };
  // A busy machine can hold up one of them.
  CHECK((sends_at_once() || sends_at_once() || sends_at_once()));
  link.wait_until(
      [&] { return read_file(b.path() + "/rows").value_or("") == *read_file(a.volume + "/rows"); });
}

TEST_CASE_FIXTURE(Trees, "stillness: it ends with whatever a look would find") {
  if (file_system_of(source_fd.get()) != FileSystem::kTested)
    return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs");
  put_file(source + "/sub/mapped", std::string(Mapping::kSize, 'a'));
  put_file(source + "/sub/page", "first");
  put_file(source + "/compose.yaml", std::string(Mapping::kSize, 'a'));
  const Mapping mapping(source + "/sub/mapped");
  copy_directly();
  CHECK_FALSE(moved());
  // The first list may lack a file that was being opened.
  for (int list = 0; list < 2; ++list)
    changes.set_open_files(open_files_of({getpid()}), read_now());
  CHECK(read_file(source + "/compose.yaml"));
  REQUIRE_FALSE(moved());
  Stillness recent(read_now().wall);
  recent.add_tree(changes, source_root, source);
  CHECK_FALSE(recent.possible());

  Stillness still({read_now().wall.ms + 10'000});
  still.add_tree(changes, source_root, source);
  const auto holds = [&] {
    return notifier.catch_up(), still.undisturbed() && still.same_stamps();
  };
  const Mapping opened_again(source + "/compose.yaml");
  REQUIRE(holds());
  SUBCASE("a store to a file that was opened again") {
    opened_again.store('b');
  }
  SUBCASE("a write") {
    put_file(source + "/sub/page", "second");
  }
  SUBCASE("a store") {
    mapping.store('b');
  }
  SUBCASE("a file is opened") {
    CHECK(read_file(source + "/sub/page"));
  }
  SUBCASE("lost events") {
    notifier.lose_events();
  }
  SUBCASE("a rename") {
    fs::rename(source, source + ".old");
  }
  CHECK_FALSE(holds());
}

}  // namespace kith::copier::unit_parts_test
