#include "state/template_use.h"

#include "base/bytes.h"
#include "base/json.h"
#include "base/spec_templates.h"
#include "base/text_template.h"

namespace kith {

bool service_has_template_logic(const json_read::Value& service) {
  bool used = false;
  for (const char* spec : {"spec", "previous"})
    if (const Json* stored = service[spec]["TaskTemplate"]["ContainerSpec"].json()) {
      Json container = *stored;
      each_template(container, [&](const std::string&, const std::string& text) {
        used = used || has_template_logic(text);
      });
    }
  return used;
}

bool data_has_template_logic(const json_read::Value& data) {
  std::string base64;
  return data["templating"].present() && data["data"].read(base64) &&
         has_template_logic(as_text(from_base64(base64).value_or(Bytes())));
}

}  // namespace kith
