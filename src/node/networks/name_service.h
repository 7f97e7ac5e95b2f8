#pragma once

#include <string_view>

#include "node/context.h"
#include "overlay/dns/dns_feed.h"

namespace kith {

/// What containers may ask for by name, and where they are answered.
class NameService {
 public:
  explicit NameService(Context& ctx) : ctx_(ctx) {}

  void update(const OverlayView& view) { names_feed_.update(view, names_); }
  void serve_names();
  [[nodiscard]] const DnsZone& zone() const { return names_; }
  [[nodiscard]] Result<NameReport> name(std::string_view name, std::string_view network) const;

 private:
  Context& ctx_;
  DnsZone names_;
  DnsFeed names_feed_;
  NamesServed names_served_;
};

}  // namespace kith
