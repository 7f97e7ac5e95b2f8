// Templates of secrets, configs and services. A check agrees with the expansion, and a template
// without logic is sound for every task or for none.

#include "base/text_template.h"
#include "fuzz.h"

using namespace kith;
using fuzz::must;

namespace {

constexpr size_t kPlenty = 16u << 20;  // no input makes that much

TemplateScope scope_of(const std::string& value) {
  TemplateScope scope;
  for (const char* field : {".Service.Name", ".Task.Slot"}) scope.fields[field] = value;
  scope.labels.emplace()["a"] = value;
  scope.look_up = [value](std::string_view, const std::string&) { return value; };
  return scope;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text = as_text({data, size});
  const auto plain = expand_template(text, scope_of(""), kPlenty);
  const auto other = expand_template(text, scope_of("{{\"`\n"), kPlenty);
  if (const auto checked = check_template(text, scope_of(""), kPlenty); checked && plain)
    must(*checked == *plain);
  if (!has_template_logic(text)) {
    must(plain.has_value() == other.has_value());
    if (plain) must(plain->size() <= other->size());
  }
  if (plain && text.find("{{") == text.npos) must(*plain == text);
  return 0;
}
