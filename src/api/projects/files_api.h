#pragma once

// The routes of project files: docs/reference/http-api.md. Their bodies hold secrets.

#include "api/storage/storage_api.h"

namespace kith {

/// The bundle of the project `name`, and what each reachable host has of it.
void show_files(const ExchangePtr& exchange, Cluster& cluster);
/// The body is a bundle whose `version` is the one that it replaces.
void publish_files(const ExchangePtr& exchange, Cluster& cluster);
/// Compares the bundle in the body with the files on `node`, or on this host.
void compare_files(const ExchangePtr& exchange, Cluster& cluster, const Forward& forward);

}  // namespace kith
