#pragma once

#include <future>
#include <map>
#include <thread>
#include <type_traits>
#include <utility>

#include "../io/fixture.h"
#include "base/json.h"
#include "io/http_server.h"
#include "run.h"

namespace kith::test {

struct ScriptedAgent {
  /// The body for each path, or for a whole target with its query. `/services?shop` answers a
  /// filter by a label with that value.
  std::map<std::string, Json> answers;
  /// Each replaces its path's answer once that has been given.
  std::map<std::string, Json> later_answers;
  std::string last_body;    ///< of the last POST
  std::string last_target;  ///< but for the status, which the client asks after an unknown route

  Said run(std::vector<std::string> words) {
    return serve([&](const std::string& socket) {
      words.insert(words.begin(), {"--socket", socket});
      return kith(std::move(words));
    });
  }

  /// Answers while `use` runs, which gets the socket's path.
  template <class Use>
  std::invoke_result_t<Use, std::string> serve(const Use& use) {
    const TempDir dir;
    std::promise<Loop*> started;
    std::thread thread([&] {
      Loop loop;
      const auto answer = [&](const ExchangePtr& exchange) {
        const auto& request = exchange->request();
        if (request.path != "/kith/v1/status") last_target = request.target;
        auto at = answers.find(answers.contains(request.target) ? request.target : request.path);
        if (const std::string* filter = request.query_value("filters")) {
          const std::string label = filter->substr(filter->rfind('=') + 1);
          const std::string key = request.path + "?" + label.substr(0, label.find('"'));
          if (answers.contains(key)) at = answers.find(key);
        }
        if (at == answers.end()) return exchange->send_error(404, "page not found");
        exchange->send_json(200, dump(at->second));
        if (auto later = later_answers.extract(at->first)) at->second = std::move(later.mapped());
      };
      HttpServer server(loop, [&](const ExchangePtr& exchange) {
        exchange->collect(size_t{1} << 20, [&, exchange](const Bytes& body) {
          if (exchange->request().method == "POST") last_body.assign(body.begin(), body.end());
          answer(exchange);
        });
      });
      const auto listener = listen(loop, StreamAddress::local(dir.path("a")),
                                   [&](ByteStream stream) { server.serve(std::move(stream)); });
      started.set_value(&loop);
      loop.run();
    });
    Loop* loop = started.get_future().get();
    auto result = use(dir.path("a"));
    loop->post([loop] { loop->stop(); });
    thread.join();
    return result;
  }
};

}  // namespace kith::test
