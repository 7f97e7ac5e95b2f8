#include "api/network_request.h"

#include <algorithm>
#include <cctype>

#include "io/address.h"

namespace kith {
namespace {

bool same_name(std::string_view a, std::string_view b) {
  const auto lower = [](char letter) { return std::tolower(static_cast<unsigned char>(letter)); };
  return std::ranges::equal(a, b, {}, lower, lower);
}

// `[::1]:7118` -> `::1`
std::string host_of(std::string_view authority) {
  if (authority.starts_with('[')) return std::string(authority.substr(1, authority.find(']') - 1));
  return std::string(authority.substr(0, authority.rfind(':')));
}

// `http://nas:7118` -> `nas:7118`; empty for `null`
std::string authority_of(const std::string& origin) {
  const size_t scheme = origin.find("://");
  return scheme == origin.npos ? std::string() : origin.substr(scheme + 3);
}

}  // namespace

Answer<void> check_network_request(const HttpRequestHead& request, const ClusterReader& cluster,
                                   std::span<const std::string> names) {
  const std::string host = host_of(request.headers.get("Host"));
  const auto is_host = [&](const std::string& name) { return same_name(name, host); };
  const auto is_node = [&](const NodeEntry& node) { return is_host(node.view.name); };
  if (!is_host("localhost") && !to_sockaddr(Endpoint{host, 1}) &&
      std::ranges::none_of(names, is_host) && std::ranges::none_of(cluster.nodes(), is_node))
    return refuse(403, "Host '" + host +
                           "' is neither an address, localhost, nor a node's name. To use this "
                           "name, add it to api.names in kith.yaml and restart the agent");
  const std::string* origin = request.headers.find("Origin");
  if (origin != nullptr && !is_host(host_of(authority_of(*origin))))
    return refuse(403, "Origin '" + *origin +
                           "' is another site. A reverse proxy must pass the Host header on");
  return {};
}

Answer<void> check_same_origin(const HttpRequestHead& request) {
  const std::string host = request.headers.get("Host");
  if (const std::string* origin = request.headers.find("Origin")) {
    const std::string authority = authority_of(*origin);
    // A proxy may spell out the default port, which a browser never does.
    const char* port = origin->starts_with("https:") ? ":443" : ":80";
    if (!same_name(authority, host) && !same_name(authority + port, host))
      return refuse(403, "Origin '" + *origin + "' is not Host '" + host +
                             "'. A reverse proxy must pass the Host header on, with its port");
  }
  // Browsers send no Origin with some GET requests.
  const std::string* site = request.headers.find("Sec-Fetch-Site");
  if (site != nullptr && *site != "same-origin" && *site != "none")
    return refuse(403, "the request comes from a page of another origin");
  return {};
}

}  // namespace kith
