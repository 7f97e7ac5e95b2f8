#pragma once

#include <string>
#include <string_view>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

/// `POST /kith/v1/check/...`: whether something would be taken. So a stack is looked at whole
/// before any of it is written. Nothing changes.
///
/// `secrets`, `configs`: {Name, Data, Templating}; answers {"id": of one with that name, or "",
/// "same": whether that holds the same}. Without Data it is only looked for.
///
/// `stack`: a list of {"what": network, secret, config, service or removal, "id": of the service
/// that it would update or remove, "body": the text that would be posted}, in the order in which
/// they would be.
/// Answers for each {"error": why not}, or {}, or of a service {"spec": as it would be stored}.
/// A secret's or config's body needs Data only if it is a template; a service names one that is
/// still to be made by the id kToBeMade.
[[nodiscard]] Answer<std::string> check_only(std::string_view what, const std::string& body,
                                             Cluster& cluster);

constexpr std::string_view kToBeMade = "to-be-made";

}  // namespace kith
