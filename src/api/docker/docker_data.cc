// DockerApi: secrets and configs.

#include "api/docker/docker_api.h"
#include "api/docker/docker_json.h"
#include "api/docker/versions.h"
#include "api/filters.h"
#include "api/validate/posted_data.h"
#include "api/validate/posted_json.h"
#include "base/json.h"
#include "base/time_text.h"

namespace kith {
namespace {

std::string data_object(const DataEntry& entry) {
  Json spec = {{"Name", entry.doc->name}, {"Labels", Json::object()}};
  for (const auto& [key, value] : entry.doc->labels) spec["Labels"][key] = value;
  // Nobody gets a secret back.
  if (entry.doc->kind == DataKind::kConfig) spec["Data"] = entry.doc->data;
  if (!entry.doc->templating.empty()) spec["Templating"]["Name"] = entry.doc->templating;
  return dump({{"ID", entry.doc->id},
               {"Version", {{"Index", entry.version_index}}},
               {"CreatedAt", rfc3339(entry.doc->created)},
               {"UpdatedAt", rfc3339(entry.doc->updated)},
               {"Spec", std::move(spec)}});
}

}  // namespace

void DockerApi::inspect_data(const Call& call, const DataEntry& entry) {
  reply(call.exchange, 200, data_object(entry));
}

void DockerApi::list_data(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  const auto some = filter_data(cluster_.data(call.data_kind()), *filters);
  if (!some) return reply(call.exchange, some.error());
  std::string out = "[";
  for (const DataEntry& entry : *some) out += (out.size() > 1 ? "," : "") + data_object(entry);
  reply(call.exchange, 200, out + "]");
}

void DockerApi::create_data(const Call& call) {
  collect(call, [this, exchange = call.exchange, kind = call.data_kind()](const std::string& body) {
    const auto posted = parse_posted_data(body, kind);
    if (!posted) return reply(exchange, posted.error());
    if (auto good = check_new_data(*posted, kind); !good) return reply(exchange, good.error());
    const std::string word(to_string(kind));
    cluster_.create_data(
        kind, posted->name, posted->labels, posted->data, posted->templating,
        [this, exchange, word, name = posted->name](const Result<std::string>& id) {
          if (id) return reply(exchange, 201, id_json(*id));
          if (id.error().code != ErrorCode::kConflict)
            return reply(exchange, to_api_error(id.error()));
          reply(exchange, {409, "rpc error: code = AlreadyExists desc = " + word + " " + name +
                                    " already exists"});
        });
  });
}

void DockerApi::update_data(const Call& call, const DataEntry& entry) {
  const std::string word(to_string(entry.doc->kind));
  const auto index = version_in(call.query("version"), word.c_str());
  if (!index) return reply(call.exchange, index.error());
  collect(call, [this, exchange = call.exchange, doc = entry.doc,
                 index = *index](const std::string& body) {
    const auto posted = parse_posted_data(body, doc->kind);
    if (!posted) return reply(exchange, posted.error());
    const bool same = (posted->name.empty() || posted->name == doc->name) &&
                      (posted->data.empty() || posted->data == doc->data) &&
                      (posted->templating.empty() || posted->templating == doc->templating);
    if (!same) return reply(exchange, invalid("only updates to Labels are allowed").value());
    cluster_.update_data(doc->kind, doc->id, index, posted->labels,
                         [this, exchange](const Status& status) {
                           if (!status) return reply(exchange, update_error(status.error()));
                           reply(exchange, 200, "");
                         });
  });
}

void DockerApi::remove_data(const Call& call, const DataEntry& entry) {
  cluster_.remove_data(
      entry.doc->kind, entry.doc->id, [this, exchange = call.exchange](const Status& status) {
        if (status) return reply(exchange, 204, "");
        if (status.error().code != ErrorCode::kInvalid)
          return reply(exchange, to_api_error(status.error()));
        reply(exchange,
              {400, "rpc error: code = InvalidArgument desc = " + status.error().message});
      });
}

}  // namespace kith
