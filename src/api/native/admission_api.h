#pragma once

#include <string>

#include "cluster/cluster.h"
#include "cluster/cluster_admission.h"
#include "io/http_server.h"

namespace kith {

/// Removed nodes and single-use invitations. No answer holds a secret, and an invitation hands out
/// only what its caller has sent.
///
///   GET  removed-nodes             [{"id","name","refused","has_key","advice"}]
///   POST removed-nodes/{id}/ban    by the whole ID
///   POST invitations               {"token","text","seconds","witness_at"} -> {"issuer"}
///                                  or {"token","successor":true} -> {}
class AdmissionApi {
 public:
  explicit AdmissionApi(Cluster& cluster) : cluster_(cluster) {}

  /// Until then, these routes do not exist.
  void serve(ClusterAdmission* admission) { admission_ = admission; }
  /// `id`: the path's parameter, if it has one.
  void handle(const ExchangePtr& exchange, const std::string& id);

 private:
  void list_removed(const ExchangePtr& exchange) const;
  void ban(const ExchangePtr& exchange, const std::string& id);
  void invite(const ExchangePtr& exchange, std::string_view body);

  Cluster& cluster_;
  ClusterAdmission* admission_ = nullptr;
};

}  // namespace kith
