#pragma once

// Whether a document has templates that kith 0.6.0 cannot expand.

#include "state/json_read.h"

namespace kith {

/// In its spec or its previous spec.
[[nodiscard]] bool service_has_template_logic(const json_read::Value& service);
/// Of a secret or a config.
[[nodiscard]] bool data_has_template_logic(const json_read::Value& data);

}  // namespace kith
