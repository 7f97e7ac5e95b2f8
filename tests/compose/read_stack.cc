// For the tests in Python: reads the Compose project in each folder named, as `kith deploy` there
// would, and prints one line of JSON for each.

#include <unistd.h>

#include <iostream>
#include <string>

#include "cli/projects/stack_input.h"

using kith::Json;

namespace {

Json data_json(const std::vector<kith::compose::StackData>& all) {
  Json list = Json::array();
  for (const auto& one : all)
    list.push_back({one.name, one.external, one.labels, one.content, one.template_driver});
  return list;
}

Json stack_json(const kith::compose::Stack& stack) {
  Json out = {{"name", stack.name},
              {"warnings", stack.warnings},
              {"secrets", data_json(stack.secrets)},
              {"configs", data_json(stack.configs)}};
  for (const auto& one : stack.services)
    out["services"][one.key] = {{"spec", one.spec}, {"depends_on", one.depends_on}};
  for (const auto& one : stack.networks) out["networks"][one.name] = one.body;
  for (const auto& one : stack.builds)
    out["builds"][one.service] = {one.context, one.options, one.dockerfile, one.environment};
  return out;
}

}  // namespace

int main(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    if (chdir(argv[i]) != 0) return 2;
    auto input = kith::stack_input({});
    if (!input) return 2;
    input->selinux = true;
    const auto stack = kith::compose::load_stack(*input);
    const Json out = stack ? stack_json(*stack) : Json{{"error", stack.error().message}};
    std::cout << out.dump(-1, ' ', false, Json::error_handler_t::replace) << '\n';
  }
}
