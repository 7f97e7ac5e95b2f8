#pragma once

#include <string_view>

#include "node/context.h"
#include "overlay/dns/dns_feed.h"

namespace kith {

/// What containers may ask for by name, and where they are answered.
class NameService {
 public:
  explicit NameService(Context& ctx);

  void update(const OverlayView& view) { names_feed_.update(view, names_); }
  void note_own_dns(std::set<Ipv4> addresses) { names_.set_with_own_dns(std::move(addresses)); }
  void serve_names();
  [[nodiscard]] const DnsZone& zone() const { return names_; }
  [[nodiscard]] Result<NameReport> name(std::string_view name, std::string_view network) const;

 private:
  [[nodiscard]] std::vector<std::string> names_of(const TaskRecord& task) const;

  Context& ctx_;
  DnsZone names_;
  DnsFeed names_feed_;
  NamesServed names_served_;
};

}  // namespace kith
