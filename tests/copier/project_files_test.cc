#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "../skip.h"
#include "copier/parents.h"
#include "copier/project/file_io.h"
#include "copier/project/file_sync.h"
#include "copier/tree/instant_capture.h"
#include "trees.h"

namespace kith::copier::project_files_test {

namespace fs = std::filesystem;
using Texts = std::vector<std::string>;

NodeId node(char digit) {
  return *NodeId::from_hex(std::string(NodeId{}.hex().size(), digit));
}

struct stat info_of(const std::string& path) {
  struct stat info {};
  REQUIRE(lstat(path.c_str(), &info) == 0);
  return info;
}

/// A host without the project's folder, and a bundle that another has published.
struct Host : Trees {
  Host() {
    bundle.parents[folder] = {0750, getuid(), getgid()};
    publish({{env, file("A=1")},
             {conf, file("one")},
             {sites, file("", ProjectFile::Kind::kFolder, 0755)},
             {sites + "/a", file("a")}});
  }
  static ProjectFile file(const std::string& text,
                          ProjectFile::Kind kind = ProjectFile::Kind::kFile, uint32_t mode = 0640) {
    return {kind, mode, getuid(), getgid(), to_base64(as_bytes(text))};
  }
  void publish(const FileTree& files, char author = '2') {
    FileBundle next = bundle;
    for (const auto& [path, one] : files) next.files[path] = one;
    bundle = revise(bundle, next, node(author));
    ++bundle.version;
    must(check_bundle(bundle));
  }
  FileReport sync(bool runs = false) { return sync_files(outside, node('1'), {bundle, runs}); }
  static void edit(const std::string& path, const std::string& text) {
    std::ofstream(path) << text;
  }
  static std::string text(const std::string& path) { return read_file(path).value_or("missing"); }
  Texts kept() const {
    Texts out;
    for (const auto& entry : fs::recursive_directory_iterator(folder))
      if (entry.is_regular_file() && entry.path().string().find(".kith-kept-") != std::string::npos)
        out.push_back(text(entry.path()));
    return out;
  }

  std::string folder = copy + "/blog";
  std::string env = folder + "/.env";
  std::string conf = folder + "/nginx.conf";
  std::string sites = folder + "/sites";
  FileBundle bundle{.project = "blog", .read = {env}, .mounted = {conf, sites}, .acls = true};
};

TEST_CASE_FIXTURE(Host, "project files: a host follows changes, additions, links and deletions") {
  CHECK(sync().state == ProjectFilesState{.version = 1, .joined = true, .ready = true});
  CHECK((info_of(folder).st_mode & 0777) == 0750);
  CHECK((info_of(env).st_mode & 0777) == 0640);
  const Fd mounted = open_file(AT_FDCWD, conf);
  const ino_t inode = info_of(conf).st_ino;
  publish({{conf, file("a longer one")}});
  publish({{conf, file("2")},
           {env, {}},
           {sites + "/a", {}},
           {sites + "/b", file("../nginx.conf", ProjectFile::Kind::kLink, 0777)}});
  CHECK(sync().state.ready);
  CHECK(text(sites + "/b") == "2");
  CHECK(info_of(conf).st_ino == inode);
  CHECK_FALSE(fs::exists(env));
  CHECK_FALSE(fs::exists(sites + "/a"));
  CHECK(kept() == Texts{"A=1"});
  CHECK(sync(true).edits.empty());
}

TEST_CASE_FIXTURE(Host, "project files: an edit stays, and is set aside only for a start") {
  sync();
  edit(conf, "mine");
  edit(env, "A=mine");
  CHECK(sync().state.trouble.starts_with("an edit of " + conf));
  CHECK(check_files(outside, node('1'), bundle).edited == Texts{env, conf});
  publish({{conf, file("two")}, {env, file("A=2")}});
  CHECK_FALSE(sync().state.ready);
  CHECK(text(conf) == "mine");
  CHECK(check_files(outside, node('1'), bundle).foreign == Texts{env, conf});
  const FileReport started = sync(true);
  CHECK(started.state.ready);
  CHECK(started.state.note.starts_with("an outdated version of " + env));
  CHECK(text(conf) == "two");
  CHECK(text(env) == "A=mine");
  CHECK(kept() == Texts{"mine"});
  fs::remove(env);
  CHECK(sync().state.note.empty());
  CHECK(text(env) == "A=2");
}

TEST_CASE_FIXTURE(Host, "project files: the running host offers each edit of a mounted file") {
  sync();
  for (const std::string& path : {conf, env, sites + "/.a.swp", sites + "/new"}) edit(path, "two");
  const FileTree edits = sync(true).edits;
  CHECK(edits.size() == 2);
  publish(edits, '1');
  edit(conf, "three");
  fs::remove(sites + "/new");
  const FileTree later = sync(true).edits;
  CHECK(file_at(later, conf).text() == "three");
  CHECK(later.contains(sites + "/new"));
  edit(conf, std::string(kMaxProjectBytes + 1, 'x'));
  const ProjectFilesState grown = sync(true).state;
  CHECK(grown.ready);
  CHECK(grown.trouble.ends_with("to copy it as data"));
}

TEST_CASE_FIXTURE(Host, "project files: a host that fails as its edit is published follows later") {
  sync();
  edit(conf, "two");
  publish(sync(true).edits, '1');
  publish({{conf, file("three")}});
  CHECK(sync().state.ready);
  CHECK(text(conf) == "three");
}

TEST_CASE_FIXTURE(Host, "project files: another project's folder is left alone unless forced") {
  put_file(conf, "theirs");
  CHECK(sync(true).state.trouble.starts_with("it has other content in " + conf));
  CHECK_FALSE(fs::exists(env));
  bundle.forced = bundle.version;
  CHECK(sync().state.ready);
  CHECK(kept() == Texts{"theirs"});
}

TEST_CASE_FIXTURE(Host, "project files: a version that lost against a concurrent one is kept") {
  const FileBundle parted = bundle;
  publish({{conf, file("this side")}});
  sync();
  bundle = parted;
  publish({{conf, file("that side")}});
  sync();
  CHECK(text(conf) == "that side");
  CHECK(kept() == Texts{"this side"});
}

TEST_CASE_FIXTURE(Host, "project files: a torn write is repeated, and never taken for an edit") {
  sync();
  const std::string large(50'000, 'x');
  publish({{conf, file(large)}});
  rlimit before{};
  getrlimit(RLIMIT_FSIZE, &before);
  const rlimit small{10'000, before.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  setrlimit(RLIMIT_FSIZE, &small);
  const FileReport torn = sync();
  setrlimit(RLIMIT_FSIZE, &before);
  (void)std::signal(SIGXFSZ, handler);
  REQUIRE(text(conf).size() == 10'000);
  CHECK_FALSE(torn.state.ready);
  CHECK(sync().state.ready);
  CHECK(text(conf) == large);
}

TEST_CASE_FIXTURE(Host, "project files: a standby's mount source returns, and its env file not") {
  sync();
  for (const std::string& path : {env, sites}) fs::remove_all(path);
  CHECK(sync().edits.empty());
  fs::remove(conf);
  fs::create_directory(conf);
  CHECK(sync(true).edits.empty());  // it was lost before the promotion
  CHECK(Texts{text(env), text(conf), text(sites + "/a")} == Texts{"missing", "one", "a"});
  fs::remove_all(folder);
  sync();
  CHECK(text(env) == "A=1");
}

TEST_CASE_FIXTURE(Host, "project files: a primary gets deleted files back only on request") {
  sync(true);
  fs::remove_all(folder);
  for (const bool runs : {true, false}) {
    const FileReport report = sync_files(outside, node('1'), {bundle, runs, true});
    CHECK_FALSE(fs::exists(folder));
    CHECK(report.edits.empty());
    CHECK(report.state.missing);
    CHECK_FALSE(report.state.ready);
  }
  SUBCASE("the owner brings new ones") {
    for (const std::string& path : {conf, sites + "/a"}) put_file(path, "two");
    CHECK(file_at(sync(true).edits, conf).text() == "two");
  }
  SUBCASE("a forced deploy") {
    bundle.forced = ++bundle.version;
  }
  SUBCASE("another host deploys new versions") {
    publish({{conf, file("two")}, {sites + "/a", file("b")}});
  }
  CHECK(sync(true).state.ready);
  CHECK(fs::exists(sites + "/a"));
}

TEST_CASE_FIXTURE(Host, "project files: ACLs arrive and leave, unless 0.3.0 has published") {
  constexpr const char* kName = "system.posix_acl_access";
  // u::rw, u:999:r, g::-, m::r, o::-
  const std::vector<uint32_t> acl = {2,   0x60001, ~0U, 0x40002, 999, 4,
                                     ~0U, 0x40010, ~0U, 0x20,    ~0U};
  const auto arrived = [&] {
    std::vector<uint32_t> found(acl.size());
    return getxattr(env.c_str(), kName, found.data(), 4 * found.size()) > 0 && found == acl;
  };
  const std::string original = source + "/env";
  put_file(original, "A=1");
  if (setxattr(original.c_str(), kName, acl.data(), 4 * acl.size(), 0) != 0)
    return test::skipped("this needs TMPDIR on a file system with ACLs");
  sync();
  publish({{env, read_root(original)->at(original)}});
  bundle = bundle_from_json(to_json(bundle)).value();
  sync();
  CHECK(arrived());
  bundle.acls = false;
  publish({{env, file("A=2")}});
  sync();
  CHECK(text(env) == "A=2");
  CHECK(arrived());
  bundle.acls = true;
  CHECK(check_files(outside, node('1'), bundle).edited.empty());
  publish({{env, file("A=3")}});
  sync();
  CHECK_FALSE(arrived());
}

TEST_CASE_FIXTURE(Host, "project files: private ones close a folder, unless it has files") {
  for (const std::string& path : {top, copy}) fs::permissions(path, fs::perms(0755));
  bundle.parents[folder].mode = 0755;
  bundle.parents[copy] = {0700};
  if (shut_out_here(folder) != 0) return test::skipped("this needs a public TMPDIR");
  mode_t expected = 0700;
  put_file(copy + "/notes", "of this host");
  SUBCASE("a new folder") {}
  SUBCASE("an empty folder") {
    fs::create_directory(folder);
    fs::permissions(folder, fs::perms(0755));
    CHECK(check_files(outside, node('1'), bundle).exposed.empty());
  }
  SUBCASE("a link on the source") {
    fs::permissions(source, fs::perms(0700));
    fs::create_directory(folder);
    fs::permissions(folder, fs::perms(0755));
    fs::create_symlink(source + "/sites", sites);
    bundle.parents = parents_of(sites);
    fs::remove_all(folder);
  }
  SUBCASE("a folder with a file") {
    put_file(folder + "/notes", "of this host");
    fs::permissions(folder, fs::perms(expected = 0755));
    CHECK(check_files(outside, node('1'), bundle).exposed == Texts{sites});
    CHECK(sync().state.trouble.starts_with("other users could read " + sites));
    CHECK_FALSE(fs::exists(sites));
    bundle.forced = ++bundle.version;
  }
  CHECK(sync().state.ready);
  CHECK((info_of(folder).st_mode & 0777) == expected);
  CHECK((info_of(copy).st_mode & 0777) == 0755);
}

TEST_CASE_FIXTURE(Host, "project files: a start closes the folder that is private on the source") {
  for (const std::string& path : {top, copy}) fs::permissions(path, fs::perms(0755));
  put_file(folder + "/notes", "of this host");
  fs::permissions(folder, fs::perms(0755));
  bundle.parents[folder] = {0750, geteuid(), getegid()};
  if (shut_out_here(sites) != 0) return test::skipped("this needs a public TMPDIR");
  std::string closed = folder;
  SUBCASE("an ordinary folder") {}
  SUBCASE("a shared one") {
    fs::permissions(folder, fs::perms(01777));
    closed = sites;
  }
  CHECK(sync().state.trouble.find("`chmod o-rwx " + closed + "`") != std::string::npos);
  CHECK(sync(true).state.ready);
  CHECK((info_of(closed).st_mode & S_IRWXO) == 0);
  CHECK(((info_of(folder).st_mode & S_IRWXO) == 0) == (closed == folder));
  CHECK(sync(true).edits.empty());
}

TEST_CASE_FIXTURE(Host, "project files: they are closed when the primary closes a folder later") {
  for (const std::string& path : {top, copy}) fs::permissions(path, fs::perms(0755));
  if (shut_out_here(folder) != 0) return test::skipped("this needs a public TMPDIR");
  bundle.parents[folder].mode = 0755;
  put_file(copy + "/notes", "of this host");
  REQUIRE(sync().state.ready);
  std::string closed = folder;
  std::string guard = copy;
  SUBCASE("their folder has nothing else") {}
  SUBCASE("it has a file of this host") {
    put_file(folder + "/notes", "of this host");
    closed = copy;
  }
  SUBCASE("it is a shared one") {
    fs::permissions(folder, fs::perms(01777));
    closed = sites, guard = folder;
  }
  bundle.parents[guard] = {0700, getuid(), getgid()};
  ++bundle.version;
  for (int pass = 0; pass < 2; ++pass)
    CHECK(sync().state == ProjectFilesState{.version = 2, .joined = true, .ready = true});
  for (const std::string& path : {copy, folder, sites})
    CHECK(((info_of(path).st_mode & S_IRWXO) == 0) == (path == closed));
  CHECK(sync(true).parents.empty());
}

TEST_CASE_FIXTURE(Host, "project files: a deploy does not close what the primary has just opened") {
  for (const std::string& path : {top, copy}) fs::permissions(path, fs::perms(0755));
  REQUIRE(sync(true).state.ready);
  fs::permissions(folder, fs::perms(0755));
  bundle.parents[folder + "/more"] = {0755, getuid(), getgid()};
  ++bundle.version;
  sync(true);
  CHECK((info_of(folder).st_mode & 0777) == 0755);
}

TEST_CASE_FIXTURE(Host, "project files: only the primary reports a changed parent folder") {
  fs::permissions(copy, fs::perms(0755));
  bundle.parents.merge(parents_of(folder));
  CHECK(sync(true).parents.empty());
  fs::permissions(copy, fs::perms(0700));
  SUBCASE("a standby") {
    CHECK(sync().parents.empty());
  }
  SUBCASE("the primary, until it is published") {
    for (int pass = 0; pass < 2; ++pass) {
      const ParentFolders changed = sync(true).parents;
      REQUIRE((changed.size() == 1 && changed.at(copy).mode == 0700));
    }
    bundle.parents[copy] = sync(true).parents.at(copy);
  }
  CHECK(sync(true).parents.empty());
}

TEST_CASE_FIXTURE(Host, "project files: what is kept beside a link is as private as its target") {
  for (const std::string& path : {top, copy}) fs::permissions(path, fs::perms(0755));
  fs::permissions(source, fs::perms(0700));
  if (shut_out_here(folder) != 0) return test::skipped("this needs a public TMPDIR");
  put_file(source + "/env", "A=1");
  fs::create_symlink(source + "/env", copy + "/.env");
  must(keep_project_file(copy + "/.env", copy + "/.env",
                         file("A=1", ProjectFile::Kind::kFile, 0644)));
  std::vector<unsigned> modes;
  for (const auto& entry : fs::directory_iterator(copy))
    if (!entry.is_symlink()) modes.push_back(info_of(entry.path()).st_mode & 0777);
  CHECK(modes == std::vector<unsigned>{0600});
}

TEST_CASE_FIXTURE(Host, "project files: nothing is created on a bare mount point") {
  bundle.parents[copy] = {0755, 0, 0, true};
  CHECK(sync().state.trouble.starts_with(copy + " is empty there"));
  CHECK_FALSE(has_entries(copy));
  fs::create_directory(folder);
  CHECK(sync().state.ready);
}

TEST_CASE_FIXTURE(Host, "project files: a bundle names only plain paths of its project") {
  CHECK(bundle_from_json(to_json(bundle)).value() == bundle);
  for (const std::string& path : {sites + "/../x", sites + "/", sites + "/\xff", folder + "/x"}) {
    FileBundle bad = bundle;
    bad.files[path] = file("x");
    CHECK_FALSE(check_bundle(bad));
  }
  bundle.project = "a/b";
  CHECK_FALSE(check_bundle(bundle));
}

TEST_CASE_FIXTURE(Host, "project files: a later mount leaves a host's own folder alone") {
  sync();
  const std::string keys = copy + "/keys";
  put_file(keys + "/own", "own");
  bundle.mounted.push_back(keys);
  publish({{keys, file("", ProjectFile::Kind::kFolder, 0700)},
           {keys + "/new", file("new")},
           {conf, file("two")}});
  const FileReport report = sync(true);
  CHECK_FALSE(report.state.ready);
  CHECK(report.state.trouble.starts_with("it has other content in " + keys));
  CHECK(report.edits.empty());
  CHECK(Texts{text(keys + "/own"), text(keys + "/new"), text(conf)} ==
        Texts{"own", "missing", "two"});
}

TEST_CASE_FIXTURE(Host, "project files: a user's link is followed only to that user's files") {
  if (geteuid() != 0) return test::skipped("this needs root");
  sync();
  std::string link = conf;
  SUBCASE("a file") {}
  SUBCASE("a folder above") {
    link = folder;
  }
  const std::string target = source + "/target";
  fs::rename(link, target);
  fs::create_symlink(target, link);
  REQUIRE(lchown(link.c_str(), 1000, 1000) == 0);
  publish({{conf, file("two")}});
  CHECK(sync(true).state.trouble.ends_with("`chown -h root " + link + "`"));
  CHECK(text(conf) == "one");
  CHECK_FALSE(make_parents(link + "/new/data", {{link + "/new", {0755}}}));
  REQUIRE(chown(target.c_str(), 1000, 1000) == 0);
  CHECK(sync(true).state.ready);
  CHECK(text(conf) == "two");
  CHECK(fs::is_symlink(link));
}

TEST_CASE_FIXTURE(Trees, "images: a single SQLite file is not imaged during a commit") {
  const Freezer freezer(outside);  // its child must not inherit the lock
  struct Committer final : InstantCapturer::Owner {
    Result<std::vector<std::string>> writers() override { return Texts{}; }
    Result<OpenFiles> open_files() override { return OpenFiles{}; }
    Status sleep(Duration) override {
      const Fd closed = std::move(file);
      return closed ? write_at(closed.get(), as_bytes("whole"), 0) : Status{};
    }
    Fd file;
  } committer;
  put_file(source + "/db", "half");
  committer.file = Fd(open((source + "/db").c_str(), O_RDWR));
  struct flock exclusive {};
  exclusive.l_type = F_WRLCK, exclusive.l_start = 0x40000000, exclusive.l_len = 512;
  REQUIRE(fcntl(committer.file.get(), F_OFD_SETLK, &exclusive) == 0);
  Changes walks(manifest);
  const Source single{walks, std::move(*open_tree(source + "/db")), {.renames = false}};
  Applier applier({copy_fd.get()});
  must(InstantCapturer(committer, freezer, outside).take({&single, 1}, applier, kNever));
  must(applier.sync());
  CHECK(read_file(copy + "/" + kSingleName).value() == "whole");
}

}  // namespace kith::copier::project_files_test
