#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/result.h"

namespace kith::compose {

using Values = std::map<std::string, std::string>;

/// What `${...}` may name: the process's environment before the `.env` file.
class Variables {
 public:
  Variables() = default;
  explicit Variables(Values environment) : values_(std::move(environment)) {}
  /// `outer` takes precedence over `inner`. Neither is copied, so both must outlive this.
  Variables(const Variables& outer, const Values& inner) : outer_(&outer), inner_(&inner) {}

  [[nodiscard]] const std::string* find(const std::string& name) const;
  /// Those that are not known yet.
  void add(const Values& more) { values_.insert(more.begin(), more.end()); }
  void set(const std::string& name, std::string value) { values_[name] = std::move(value); }

 private:
  Values values_;
  const Variables* outer_ = nullptr;
  const Values* inner_ = nullptr;
};

/// Puts variables into `text`: $NAME, ${NAME}, with :- - :? ? :+ + as in Compose, nested in the
/// word behind them. $$ is a dollar sign, and so is a $ before anything else. `unset` gets the
/// names that were given no value anywhere. kInvalid: what is not closed, no name, or asked for by
/// `?`.
[[nodiscard]] Result<std::string> interpolate(std::string_view text, const Variables& variables,
                                              std::set<std::string>& unset);

/// The warning of a name that `interpolate` found unset.
[[nodiscard]] std::string unset_words(const std::string& name);

}  // namespace kith::compose
