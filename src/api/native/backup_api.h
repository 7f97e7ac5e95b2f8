#pragma once

#include <deque>
#include <map>
#include <memory>

#include "cluster/cluster.h"
#include "io/http_server.h"
#include "store/doc_store.h"

namespace kith {

class Worker;

/// JSON escapes can double the documents, and base64 adds a third.
constexpr size_t kMaxBackupBytes = 3 * kMaxDocumentBytes;

/// Sends and receives backups without stalling the loop.
class BackupApi {
 public:
  BackupApi(Loop& loop, Cluster& cluster);
  ~BackupApi();

  /// Sends the documents as they are now, as fast as the client reads. The response has a
  /// Content-Length, so that every client can tell if it was cut off.
  void backup(const ExchangePtr& exchange);
  /// Reads `{"backup": FILE, "key": BASE64}`. The key is optional.
  void restore(const ExchangePtr& exchange, const Cluster::RestoreChoice& choice);

 private:
  class Download;
  class Upload;
  void decode(const ExchangePtr& exchange, std::shared_ptr<Upload> upload,
              const Cluster::RestoreChoice& choice);

  Loop& loop_;
  Cluster& cluster_;
  std::map<const HttpExchange*, std::unique_ptr<Download>> downloads_;
  std::deque<ExchangePtr> decoding_;  ///< in the order of the worker's jobs
  std::unique_ptr<Worker> decoder_;   ///< started by the first restore
};

}  // namespace kith
