// For `./run bench dashboard`: the real dashboard on a cluster in memory, with 50 hosts and 1,000
// tasks. dashboard_bench SOCKET PORT
#include <cstdio>
#include <cstdlib>

#include "../api/fake_cluster.h"
#include "dashboard/dashboard.h"

namespace kith {
namespace {

class LargeCluster : public test::FakeCluster {
 public:
  explicit LargeCluster(Loop& loop) : FakeCluster(loop) {
    for (uint8_t i = 1; i <= 50; ++i)
      hosts_.push_back(test::make_node(i, "host-" + std::to_string(100 + i).substr(1)));
    hosts_.front().self = true;
    for (int i = 0; i < 200; ++i) add_service(i);
  }
  std::vector<NodeEntry> nodes() const override { return hosts_; }
  std::vector<ServiceEntry> services() const override { return apps_; }
  std::vector<TaskRecord> tasks() const override { return replicas_; }

 private:
  void add_service(int number) {
    const std::string stack = "stack" + std::to_string(100 + number / 5);
    const std::string name = stack + "_app" + std::to_string(number % 5);
    apps_.push_back(test::make_service(
        name, R"({"Name":")" + name + R"(","Labels":{"com.docker.stack.namespace":")" + stack +
                  R"("},"TaskTemplate":{"ContainerSpec":{"Image":"nginx:1.27"}},)" +
                  R"("Mode":{"Replicated":{"Replicas":5}}})"));
    for (uint32_t slot = 1; slot <= 5; ++slot)
      replicas_.push_back(
          test::make_task(apps_.back().doc, slot, hosts_[replicas_.size() % 50].view.id));
  }

  std::vector<NodeEntry> hosts_;
  std::vector<ServiceEntry> apps_;
  std::vector<TaskRecord> replicas_;
};

}  // namespace
}  // namespace kith

int main(int argc, char** argv) {
  using namespace kith;
  if (argc != 3) {
    std::fprintf(stderr, "usage: dashboard_bench SOCKET PORT\n");
    return 2;
  }
  Loop loop;
  LargeCluster cluster(loop);
  ApiConfig config;
  config.socket = argv[1];
  config.listen = Endpoint{"127.0.0.1", static_cast<uint16_t>(std::atoi(argv[2]))};
  const auto server = ApiServer::open(loop, cluster, config);
  if (!server) {
    std::fprintf(stderr, "%s\n", server.error().message.c_str());
    return 1;
  }
  const Dashboard dashboard(loop, cluster, **server, "",
                            [](const std::string&) { return Status{}; });
  for (const NodeEntry& node : cluster.nodes())
    cluster.doors[node.view.id] = [&](ByteStream stream) { (*server)->serve(std::move(stream)); };
  std::puts("ready");
  std::fflush(stdout);
  loop.run();
}
