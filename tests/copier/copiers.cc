#include "copiers.h"

#include <doctest/doctest.h>
#include <linux/major.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

#include <filesystem>

#include "copier/jobs.h"
#include "copier/receive/receiver.h"
#include "copier/send/sender.h"
#include "copier/startup.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

template <class Address>
Fd listen_at(int family, Address& address) {
  Fd fd(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  socklen_t size = sizeof address;
  REQUIRE(bind(fd.get(), reinterpret_cast<sockaddr*>(&address), size) == 0);
  REQUIRE(getsockname(fd.get(), reinterpret_cast<sockaddr*>(&address), &size) == 0);
  REQUIRE(listen(fd.get(), 8) == 0);
  return fd;
}

}  // namespace

TestHost::TestHost(std::string docker_root, const Freezer& freezer)
    : root(std::move(docker_root)), freezer_(freezer) {
  setup.docker_root = root;
  setup.engine_socket = root + ".sock";
  sockaddr_un address{AF_UNIX, {}};
  setup.engine_socket.copy(address.sun_path, sizeof address.sun_path - 1);
  docker_ = listen_at(AF_UNIX, address);
  docker_thread_ = std::thread([this] { serve_docker(); });
  restart();
}

TestHost::~TestHost() {
  shutdown(docker_.get(), SHUT_RDWR);
  docker_thread_.join();
}

void TestHost::serve_docker() const {
  while (const Fd client{accept(docker_.get(), nullptr, nullptr)}) {
    std::string request(4096, '\0');
    (void)!read(client.get(), request.data(), request.size());
    const bool second =
        request.find("/www ") != std::string::npos || request.find("\"www\"") != std::string::npos;
    const std::string folder = second ? root + "/volumes/www/_data" : volume;
    if (request.starts_with("POST")) std::filesystem::create_directories(folder);
    if (request.starts_with("DELETE")) std::filesystem::remove_all(parent_of(folder));
    const bool containers = request.starts_with("GET /containers");
    const std::string body = request.starts_with("GET /containers/json")
                                 ? "[" + (stopped_ ? "" : container_) + "]"
                             : containers ? container_
                                          : R"({"Driver":"local","Mountpoint":")" + folder + "\"}";
    const std::string answer =
        std::string("HTTP/1.1 ") + (containers || std::filesystem::exists(folder) ? "200" : "404") +
        " X\r\nConnection: close\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" +
        body;
    if (!docker_hangs) (void)send(client.get(), answer.data(), answer.size(), MSG_NOSIGNAL);
    while (read(client.get(), request.data(), request.size()) > 0) {
    }
  }
}

void TestHost::restart() {
  copier.reset();
  std::filesystem::create_directories(copies_folder(root));
  review_ledger(copier.emplace(
      setup, Ledger::read(copies_folder(root)).value(), boot, freezer_, [] {}, most_watches));
}

void TestHost::enter() const {
  if (unshare(CLONE_FS) == 0) (void)!chdir(own_folder.c_str());
}

void TestHost::run(CopyJob job) {
  job.at_own_path = at_own_path;
  if (job.kept.empty()) job.items = items;
  REQUIRE(answer_job(*copier, job).error == "");
}

void TestHost::run_container(const std::string& id, int pid, const std::string& folder) {
  stopped_ = false;
  container_ = R"({"Id":")" + id + R"(","State":{"Pid":)" + std::to_string(pid) +
               R"(},"Mounts":[{"Source":")" + folder + R"("}]})";
}

TestLink::TestLink(TestHost& from, TestHost& to, Duration interval,
                   const std::vector<LinkPart>& parts)
    : from_(from), to_(to) {
  sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
  listener_ = listen_at(AF_INET, address);
  to.copier->links.set_orders({{},
                               {{.items = to.items,
                                 .from = from.identity.id(),
                                 .own_name = "home",
                                 .parts = parts,
                                 .at_own_path = to.at_own_path,
                                 .expendable = to.expendable}}},
                              {to.identity, keys_});
  change_order([&](SendOrder& order) {
    order = {
        from.items, to.identity.id(), {"127.0.0.1", ntohs(address.sin_port)}, {"db"}, interval};
    order.parts = parts;
  });
  receiver_ = std::thread([this] {
    to_.enter();
    std::vector<std::jthread> connections;
    while (Fd socket{accept(listener_.get(), nullptr, nullptr)})
      connections.emplace_back(
          [this](Fd own) {
            Session session;
            receive_copies(*to_.copier, session, std::move(own), [](const ReceiveOrder&) {});
          },
          std::move(socket));
  });
  sender_ = std::thread([this] {
    from_.enter();
    send_copies(*from_.copier, sending_, from_.items, to_.identity.id());
  });
}

TestLink::~TestLink() {
  sending_.stop();
  sender_.join();
  shutdown(listener_.get(), SHUT_RDWR);
  receiver_.join();
  for (TestHost* host : {&from_, &to_}) host->copier->links.set_orders({}, {host->identity, keys_});
}

void TestLink::change_order(const std::function<void(SendOrder&)>& change) {
  change(order_);
  from_.copier->links.set_orders({{order_}, {}}, {from_.identity, keys_});
  sending_.wake();
}

void TestLink::wait_until(const std::function<bool()>& condition) const {
  for (const Instant end = read_now().mono + std::chrono::minutes(1); !condition();
       std::this_thread::sleep_for(std::chrono::milliseconds(10)))
    if (read_now().mono > end) FAIL("timeout; the link's error: " << state().error);
}

void TestLink::wait_current() const {
  // The second round begins once the first is applied.
  for (int i = 0; i < 2; ++i)
    wait_until([&, begun = read_now().mono] { return state().current_at > begun; });
}

bool TestLink::sends_at_once(const std::function<void()>& write,
                             const std::function<Instant()>& current_at) const {
  using std::chrono::seconds;
  const auto current = [&] { return current_at ? current_at() : state().current_at; };
  wait_until([&, quiet = read_now().mono + seconds(3)] { return current() > quiet; });
  const Instant written = read_now().mono;
  write();
  wait_until([&] { return current() > written; });
  return current() < std::chrono::ceil<seconds>(written);
}

void TestLink::wait_equal() const {
  wait_current();
  REQUIRE(difference(describe(from_.path()), describe(to_.path())) == "");
}

TestDisk::TestDisk(std::string path, int megabytes, const std::string& file_system, int inode_bytes)
    : path_(std::move(path)) {
  std::filesystem::create_directories(path_);
  const std::string image = "'" + path_ + ".ext4' ";
  const std::string command =
      megabytes == 0
          ? "mount -t tmpfs none "
          : "truncate -s " + std::to_string(megabytes) + "M " + image + "&& mkfs." + file_system +
                (file_system == "ext4" ? " -m0 -b4096 -I" + std::to_string(inode_bytes) : "") +
                " -q " + image + ">/dev/null && mount -o loop " + image;
  mounted_ = unshare(CLONE_NEWNS) == 0 &&
             mount("none", "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0 &&
             std::system((command + "'" + path_ + "'").c_str()) == 0;
}

TestDisk::~TestDisk() {
  if (mounted_) umount2(path_.c_str(), MNT_DETACH);
}

void TestDisk::fail() const {
  struct stat info {};
  REQUIRE((mounted_ && stat(path_.c_str(), &info) == 0 && major(info.st_dev) == LOOP_MAJOR));
  uint32_t without_flush = 2;
  REQUIRE(ioctl(open_root(path_)->get(), _IOR('X', 125, uint32_t), &without_flush) ==
          0);  // EXT4_IOC_SHUTDOWN
}

void TestDisk::mount_again() const {
  REQUIRE(umount(path_.c_str()) == 0);
  REQUIRE(std::system(("mount -o loop '" + path_ + ".ext4' '" + path_ + "'").c_str()) == 0);
}

void TestDisk::damage(const std::string& text) const {
  REQUIRE(syncfs(open_root(path_)->get()) == 0);
  const size_t at = read_file(path_ + ".ext4")->find(text);
  REQUIRE(at != std::string::npos);
  put_file(path_ + ".ext4", "rot", at);
}

}  // namespace kith::copier
