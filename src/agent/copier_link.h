#pragma once

#include <functional>
#include <map>
#include <string>

#include "copier/control.h"
#include "io/stream.h"
#include "io/timer.h"

namespace kith {

/// Where a copier listens that the agent with that API socket has started itself.
[[nodiscard]] std::string own_copier_socket(const std::string& api_socket);
/// Ends such a copier if it has outlived its agent.
void dismiss_own_copier(const std::string& api_socket);

/// The agent's side of its copier. It connects when the first command comes, and from then on
/// whenever the copier is lost. Without systemd's unit it starts the copier itself.
class CopierLink {
 public:
  using Told = std::function<void(const CopierFacts&)>;

  /// `own_socket`: for a copier that this starts. `setup` is asked for each message.
  CopierLink(Loop& loop, std::string own_socket, std::function<copier::CopierSetup()> setup,
             Told told);

  /// Connects without a command.
  void want();
  void run(const CopierCommand& command);
  /// It reaches no copier before the first call: see OutputOrders.
  void hold_output(OutputOrders orders);
  void request_round(uint64_t output_order);
  /// Passes a changed setup on, such as a new cluster key.
  void refresh();
  /// A job that the node knows nothing of. `done` is never called from within this.
  void run_job(CopyJob job, std::function<void(Status)> done);
  /// `done` is never called from within this.
  void check_files(FileBundle bundle, std::function<void(Result<FileCheck>)> done);
  using DataDone = std::function<void(Result<copier::DataJobEnd>)>;
  /// `done` is never called from within this. kUnavailable if the copier stops meanwhile.
  void run_data_job(copier::DataJob job, DataDone done);
  /// Asks every link that sends the item to compare its copies. Gives the number that
  /// CopyLink::verified will have. A link or a copier that is yet to start is asked then.
  [[nodiscard]] uint64_t verify(const StorageItem& item);
  [[nodiscard]] bool verifies(const StorageItem& item, uint64_t number) const {
    return verifications_.contains(item) && verifications_.at(item) >= number;
  }

  [[nodiscard]] const CopierFacts& facts() const { return facts_; }

 private:
  struct OwnJob {
    std::optional<CopyJob> unsent;
    std::function<void(Status)> done;
  };

  void reach();
  void start_copier();
  void connected(ByteStream stream);
  void hear(ByteView bytes);
  [[nodiscard]] bool awaits_answers() const;
  void lost(const std::string& why);
  void send(std::vector<CopyJob> jobs);
  void send_probes();
  void tell(CopierFacts facts);

  Loop& loop_;
  std::string own_socket_;
  std::function<copier::CopierSetup()> setup_;
  Told told_;
  Timer retry_;
  Timer probing_;
  std::vector<CopyJob> probes_;  ///< those of one wake-up go in one line
  Connecting connecting_;
  ByteStream stream_;
  std::string input_;
  bool wanted_ = false;
  bool was_refused_ = false;
  int failures_ = 0;
  int child_ = 0;
  copier::CopierSetup sent_setup_;
  CopyOrders orders_;
  std::optional<OutputOrders> output_;
  /// These are large, and so are sent only once.
  std::vector<FileOrders> unsent_files_;
  std::map<uint64_t, FileBundle> unsent_checks_;
  std::map<uint64_t, std::function<void(Result<FileCheck>)>> checks_;
  std::vector<copier::DataJob> unsent_data_;
  std::map<uint64_t, DataDone> data_jobs_;
  std::map<StorageItem, uint64_t> verifications_;
  uint64_t last_verification_ = 0;
  std::map<uint64_t, OwnJob> own_jobs_;
  uint64_t last_own_job_ = uint64_t{1} << 48;  ///< above the node's
  CopierFacts facts_;
};

}  // namespace kith
