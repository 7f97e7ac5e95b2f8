#include "node/networks/name_service.h"

#include <utility>

#include "overlay/plan/address_plan.h"

namespace kith {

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
