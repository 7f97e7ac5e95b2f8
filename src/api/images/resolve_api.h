#pragma once

#include "io/http_server.h"
#include "probes/image_resolver.h"

namespace kith {

/// `POST /kith/v1/images/resolve?image=NAME`: what a deploy on this host would run. Nothing is
/// changed. The other parameters are:
///
///   service=ID             the service that the deploy updates
///   pull=always            as the label io.kith.pull
///   with_registry_auth=1   the service will store the request's X-Registry-Auth
///   registry=0             do not ask the registry
///   registry=cached        reuse a recent answer of Docker Hub; `registry.age_s` then gives its
///   age
///
/// The answer is an object. A value that is not known is null.
///
///   pin        for the spec's field `KithImage`
///   before     the pin of what the service runs under this tag
///   moved      `pin` is another image than `before`
///   unpinned   the service has no pin yet; `before` is what one of its containers runs
///   pull_first only the request's X-Registry-Auth can pull the image, and no host has it
///   volumes    the image's VOLUME paths, if a host has the image
///   registry   `{"digest", "platforms", "error", "needs_login", "silent"}`, if it was asked
void answer_resolve(const ExchangePtr& exchange, Cluster& cluster, ImageResolver& resolver);

}  // namespace kith
