#include "node/networks/name_service.h"

#include <utility>

#include "node/store/template_hosts.h"
#include "overlay/plan/address_plan.h"
#include "state/host_name.h"

namespace kith {

NameService::NameService(Context& ctx)
    : ctx_(ctx), names_feed_([this](const TaskRecord& task) { return names_of(task); }) {}

/// Its host name, and the name that Compose gives its container. Both follow from the service.
std::vector<std::string> NameService::names_of(const TaskRecord& task) const {
  std::vector<std::string> names;
  const auto found = ctx_.catalog.services().find(task.slot.service);
  if (found == ctx_.catalog.services().end() || found->second->id != task.service_id) return names;
  const ServiceDoc& service = *found->second;
  const auto stack = service.spec.labels.find("com.docker.stack.namespace");
  if (stack != service.spec.labels.end() && task.slot.index != 0 &&
      service.name.starts_with(stack->second + "_"))
    names.push_back(stack->second + "-" + service.name.substr(stack->second.size() + 1) + "-" +
                    std::to_string(task.slot.index));

  Result<ServiceSpec> previous = fail("not needed");
  if (task.generation != service.generation && task.generation == service.previous_generation)
    previous = parse_service_spec(service.previous_json);
  const ServiceSpec& spec = previous ? *previous : service.spec;
  if (task.slot.index == 1 && spec.labels.contains(kHostNameLabel))
    names.push_back(spec.labels.at(kHostNameLabel));
  if (spec.hostname.empty()) return names;
  const TemplateHost host = template_host(ctx_.catalog, task.node);
  const TemplateScope scope = template_scope(
      {task.service_id, task.slot.service, spec.labels, &host, task.slot.index, task.id});
  constexpr size_t kLongestName = 253;
  if (auto hostname = expand_template(spec.hostname, scope, kLongestName))
    names.push_back(std::move(*hostname));
  return names;
}

void NameService::serve_names() {
  NamesServed served;
  for (const auto& [name, doc] : ctx_.catalog.networks())
    served.addresses.insert(resolver_address(*doc));
  served.known = ctx_.life.others_known;  // until then the question waits
  if (served == names_served_) return;
  names_served_ = served;
  ctx_.out.names = std::move(served);
}

Result<NameReport> NameService::name(std::string_view name, std::string_view network) const {
  if (!network.empty() && !ctx_.catalog.networks().contains(std::string(network)))
    return fail(ErrorCode::kNotFound, "network " + std::string(network) + " not found");
  NameReport out;
  out.name = name;
  if (name.ends_with('.')) name.remove_suffix(1);
  for (const DnsStory& story : names_.explain(dns_lower(name), network)) {
    NameReport::Meaning meaning{story.network, story.meaning, {}, {}};
    for (const Ipv4 address : story.addresses) meaning.answer.push_back(address.text());
    for (const DnsStory::Candidate& one : story.candidates)
      meaning.candidates.push_back({one.slot.empty() ? one.container : one.slot,
                                    ctx_.catalog.name_of(one.node), one.address.text(),
                                    one.answered, one.why});
    out.meanings.push_back(std::move(meaning));
  }
  return out;
}

}  // namespace kith
