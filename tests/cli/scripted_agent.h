#pragma once

#include <future>
#include <map>
#include <thread>
#include <utility>

#include "../io/fixture.h"
#include "base/json.h"
#include "io/http_server.h"
#include "run.h"

namespace kith::test {

struct ScriptedAgent {
  /// The body for each path. `/services?shop` answers a filter by a label with that value.
  std::map<std::string, Json> answers;
  std::string last_target;

  Said run(std::vector<std::string> words) {
    const TempDir dir;
    std::promise<Loop*> started;
    std::thread thread([&] {
      Loop loop;
      HttpServer server(loop, [&](const ExchangePtr& exchange) {
        const auto& request = exchange->request();
        last_target = request.target;
        auto at = answers.find(request.path);
        if (const std::string* filter = request.query_value("filters")) {
          const std::string label = filter->substr(filter->rfind('=') + 1);
          const std::string key = request.path + "?" + label.substr(0, label.find('"'));
          if (answers.contains(key)) at = answers.find(key);
        }
        if (at == answers.end()) return exchange->send_error(404, "page not found");
        exchange->send_json(200, dump(at->second));
      });
      const auto listener = listen(loop, StreamAddress::local(dir.path("a")),
                                   [&](ByteStream stream) { server.serve(std::move(stream)); });
      started.set_value(&loop);
      loop.run();
    });
    Loop* loop = started.get_future().get();
    words.insert(words.begin(), {"--socket", dir.path("a")});
    Said said = kith(std::move(words));
    loop->post([loop] { loop->stop(); });
    thread.join();
    return said;
  }
};

}  // namespace kith::test
