// A Compose file, and one that goes over it behind a line of `%%%`; env files at `/s/.env` and
// where it says.

#include "compose/stack.h"
#include "fuzz.h"

using namespace kith;
using fuzz::must;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string first(as_text(ByteView(data, size)));
  std::string over;
  if (const size_t cut = first.find("%%%\n"); cut != first.npos) {
    over = first.substr(cut + 4);
    first.resize(cut);
  }
  compose::StackInput input;
  input.files = {"compose.yaml"};
  if (!over.empty()) input.files.emplace_back("over.yaml");
  input.profiles = {"*"};
  input.environment = {{"A", "a"}, {"EMPTY", ""}};
  input.directory = "/s";
  input.read = [&](const std::string& path) -> Result<std::string> {
    if (path == "/s/compose.yaml") return first;
    if (path.ends_with(".yaml")) return over;
    if (path.ends_with(".env")) return over.substr(0, 200);
    return fail(ErrorCode::kNotFound, "no such file");
  };
  const auto stack = compose::load_stack(input);
  if (!stack) {
    must(!stack.error().message.empty());
    return 0;
  }
  must(!stack->name.empty() && !stack->services.empty());
  for (const auto& service : stack->services) {
    must(service.name.starts_with(stack->name + "_") && service.name.size() <= 63);
    must(!service.spec["TaskTemplate"]["ContainerSpec"]["Image"].get<std::string>().empty());
    (void)service.spec.dump(-1, ' ', false, Json::error_handler_t::replace);
  }
  return 0;
}
