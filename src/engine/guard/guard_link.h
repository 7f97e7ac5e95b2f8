#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "engine/guard/guard.h"
#include "io/readable.h"
#include "io/timer.h"

namespace kith {

/// The agent's side of the guard: started when something is to be guarded, found again by the next
/// agent, started anew if it is lost or does not answer.
/// While there is none, this keeps the deadlines itself; where none can be had, it does not wait
/// for them.
class GuardLink {
 public:
  using Done = std::function<void(const Status&)>;
  /// Without a guard for this long, what is guarded is ended, with or without time left.
  static constexpr Duration kPatience = std::chrono::seconds(5);
  /// One that is silent for this long is killed, and another started.
  static constexpr Duration kSilence = std::chrono::seconds(2);

  /// `log` is given a line when a guard was lost, and when none can be had. `program` is run as
  /// `program guard DATA_DIR`.
  GuardLink(Loop& loop, std::string data_dir, std::function<void(const std::string&)> log,
            std::string program = "/proc/self/exe");
  ~GuardLink();
  GuardLink(const GuardLink&) = delete;
  GuardLink& operator=(const GuardLink&) = delete;

  /// Knows from then on what the guard of an earlier agent guards. Waits for its answer, which
  /// takes no disk: before the loop runs. `freezes`: this agent can freeze containers, and so
  /// replaces a guard that cannot.
  void take_over(bool freezes = false);
  /// Once the guard has it; kUnavailable, with the cause: there is none, or it was dropped. Never
  /// from inside a call.
  void watch(const Guarded& one, Done done);
  /// Of what is guarded; else nothing happens.
  void renew(const std::string& task, Instant deadline, bool freezes = false);
  /// Has it killed now, frozen or not.
  void end(const std::string& task);
  void found(const std::string& task, uint32_t pid);
  void drop(const std::string& task);
  /// Like `drop`, for a container that may run on or still start.
  void release(const std::string& task);
  /// The guard keeps this descriptor open instead of an earlier agent's, and so does each next one.
  void keep_open(int descriptor);

  [[nodiscard]] const std::map<std::string, Guarded>& guarded() const { return guarded_; }
  /// Why there is no guard, as of the last try; empty: there is one, or none was needed yet.
  [[nodiscard]] const std::string& fault() const { return fault_; }
  /// How many were lost while they guarded something.
  [[nodiscard]] uint64_t lost_guards() const { return lost_guards_; }

 private:
  void tell(const Guarded& one);
  void await_answer();
  void send_renewals();
  void say(std::string_view line);
  void send_kept();
  void tick();
  void reach();
  void start_guard();
  void see_child();
  void hear();
  void hear(std::string_view line);
  void lost();
  void end_overdue(Instant now);
  void give_up(Instant now);
  void rest();
  void close_words();

  Loop& loop_;
  std::string data_dir_;
  std::function<void(const std::string&)> log_;
  std::string program_;
  std::map<std::string, Guarded> guarded_;
  std::map<std::string, Done> waiting_;  ///< for the guard's word, by task
  std::vector<std::string> renewed_;     ///< tasks whose deadline the guard is yet to be told
  int fd_ = -1;
  int kept_ = -1;
  std::unique_ptr<Readable> readable_;
  Timer timer_;
  Instant since_ = kNever;  ///< what the guard was told first of what it has not answered
  int child_ = 0;
  int words_ = -1;                       ///< what the child has to say while it starts
  Instant not_before_ = Instant::min();  ///< the next try to start one
  std::string cause_;                    ///< of the last try's failure
  std::string fault_;
  uint64_t lost_guards_ = 0;
  std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace kith
