#include "api/validate/posted_data.h"

#include <algorithm>
#include <cctype>

#include "alerts/delivery/alert_state.h"
#include "api/validate/posted_json.h"
#include "api/validate/template_check.h"
#include "base/bytes.h"
#include "base/json.h"
#include "engine/task_data.h"
#include "snapshots/setting.h"

namespace kith {
namespace {

Answer<void> check_data_name(const std::string& name) {
  constexpr size_t kLongest = 64;
  const auto plain = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  const bool good = !name.empty() && name.size() <= kLongest && plain(name.front()) &&
                    plain(name.back()) && std::ranges::all_of(name, [&](char c) {
                      return plain(c) || c == '-' || c == '_' || c == '.';
                    });
  if (good) return {};
  return invalid(
      "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character "
      "must be [a-zA-Z0-9]");
}

}  // namespace

Answer<PostedData> parse_posted_data(const std::string& body, DataKind kind) {
  const auto json = parse_json(body);
  if (!json) return refuse(400, json.error().message);
  PostedData out;
  out.name = text_of(member(*json, "Name"));
  if (const Json* labels = member(*json, "Labels"); labels != nullptr && labels->is_object())
    for (const auto& [key, value] : labels->items()) {
      if (!value.is_string()) return invalid("Labels: must be a map from string to string");
      out.labels[key] = value.get<std::string>();
    }
  out.data = text_of(member(*json, "Data"));
  if (const Json* driver = member(*json, "Driver"); driver != nullptr && !driver->is_null())
    return refuse(501, std::string(to_string(kind)) + " " + out.name +
                           ": kith does not support drivers for secrets and configs");
  auto templating = templating_of(*json);
  if (!templating) return tl::unexpected(templating.error());
  out.templating = std::move(*templating);
  return out;
}

Answer<void> check_new_data(const PostedData& posted, DataKind kind) {
  if (auto named = check_data_name(posted.name); !named) return named;
  const auto bytes = from_base64(posted.data);
  const std::string word(to_string(kind));
  if (!bytes) return invalid(word + " data: must be base64");
  if (bytes->empty() || bytes->size() > kMaxDataBytes)
    return invalid(word + " data must be larger than 0 and at most " +
                   std::to_string(kMaxDataBytes) + " bytes: it has " +
                   std::to_string(bytes->size()) +
                   "; put what is larger into an image or a volume");
  return {};
}

const std::vector<DataEntry>& KnownData::of(DataKind kind) {
  auto& list = kind == DataKind::kSecret ? secrets_ : configs_;
  if (!list) list = cluster_.data(kind);
  return *list;
}

const DataDoc* KnownData::overwritten(const DataRef& ref, const std::string& service) {
  for (const ConflictEntry& conflict : cluster_.conflicts())
    if (conflict.key == data_key(ref.kind, ref.name) &&
        std::ranges::count(conflict.used_by, service) != 0)
      if (auto doc = data_from_json(ref.kind, conflict.lost_body); doc && doc->id == ref.id)
        return &overwritten_.try_emplace(ref.id, std::move(*doc)).first->second;
  return nullptr;
}

Answer<void> check_data_of(const std::string& spec_json, KnownData& known,
                           const std::vector<DataDoc>& coming) {
  const auto spec = parse_service_spec(spec_json);
  if (!spec || spec->data.empty()) return {};
  for (const DataRef& ref : spec->data)
    if (ref.kind == DataKind::kSecret &&
        (ref.name.starts_with(kReceiverPrefix) || ref.name.starts_with(kSnapshotSecretPrefix)))
      return invalid("secret " + ref.name + " holds a setting of kith, so no service may mount it");
  const Status data = check_task_data(spec_json, *spec, [&](const DataRef& ref) -> const DataDoc* {
    const auto is_meant = [&](const DataDoc& one) {
      return one.kind == ref.kind && one.id == ref.id && one.name == ref.name;
    };
    for (const DataDoc& one : coming)
      if (is_meant(one)) return &one;
    for (const DataEntry& one : known.of(ref.kind))
      if (is_meant(*one.doc)) return one.doc.get();
    return known.overwritten(ref, spec->name);
  });
  if (!data) return invalid(data.error().message);
  return {};
}

Answer<void> check_data_of(const std::string& spec_json, const Cluster& cluster) {
  KnownData known(cluster);
  return check_data_of(spec_json, known, {});
}

}  // namespace kith
