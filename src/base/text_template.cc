#include "base/text_template.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>
#include <vector>

#include "base/template_format.h"
#include "base/template_syntax.h"

namespace kith {
namespace {

constexpr std::string_view kServiceLabels = ".Service.Labels";
/// In the order in which Swarm prints them.
constexpr std::array<std::string_view, 10> kTemplateFields = {
    ".Service.ID",       ".Service.Name",  kServiceLabels,
    ".Node.ID",          ".Node.Hostname", ".Node.Platform.Architecture",
    ".Node.Platform.OS", ".Task.ID",       ".Task.Name",
    ".Task.Slot"};

bool is_below(std::string_view path, std::string_view group) {
  return path.size() > group.size() && path.starts_with(group) && path[group.size()] == '.';
}

bool is_string_field(std::string_view path) {
  return path != kServiceLabels && std::ranges::count(kTemplateFields, path) != 0;
}

bool is_look_up(std::string_view function) {
  return function == "env" || function == "config" || function == "secret";
}

/// One pass over a template. After a fault, values are placeholders and no statement runs.
class Expansion {
 public:
  enum class Mode : uint8_t {
    kExpand,
    kEveryBranch,  ///< once each, on placeholders, so that only names and types can be wrong
    kKnownParts,   ///< an outermost statement is skipped if it needs what the scope lacks
  };

  Expansion(std::string_view text, const TemplateScope& scope, size_t limit, Mode mode)
      : text_(text),
        scope_(scope),
        limit_(limit),
        mode_(mode),
        steps_left_(kMaxTemplateSteps + text.size()) {}

  Result<std::string> run(const TemplateNode& all) {
    dot_.group = "";
    variables_.push_back({"$", dot_});
    for (const Node& one : all.parts) {
      statement(one);
      if (fault_ && fault_->code == ErrorCode::kNotFound && mode_ == Mode::kKnownParts) {
        fault_.reset();
        for (Variable& variable : variables_)
          if (variable.name != "$") variable.value.reset();
      }
      if (fault_) return fail(fault_->code, at_line(text_, fault_at_, fault_->message));
    }
    return std::move(out_);
  }

 private:
  using Node = TemplateNode;
  using Kind = Node::Kind;
  static constexpr size_t kBytesPerStep = 256;

  struct Value {
    TemplateScalar scalar = {};
    std::optional<std::string> group = {};  ///< instead: the path of the labels, or of some fields
  };
  using Values = std::span<const Value>;
  struct Variable {
    std::string_view name;
    std::optional<Value> value;  ///< none: a statement that was skipped may have set it
  };
  struct Function {
    std::string_view name;
    size_t least;
    size_t most;
    Value (Expansion::*call)(std::string_view name, Values values);
  };
  enum class Jump : uint8_t { kNone, kBreak, kContinue };

  [[nodiscard]] bool dry() const { return mode_ == Mode::kEveryBranch; }
  [[nodiscard]] bool goes_on() const { return !fault_ && jump_ == Jump::kNone; }

  Value refuse(std::string why, ErrorCode code = ErrorCode::kInvalid) {
    if (fault_) return {};
    fault_ = Error{code, std::move(why)};
    fault_at_ = at_;
    return {};
  }

  Value lack(std::string_view name) {
    return refuse(std::string(name) + " is not known here", ErrorCode::kNotFound);
  }

  Value unknown(const std::string& name) {
    std::string known;
    for (const std::string_view field : kTemplateFields) known.append(field).append(", ");
    known += "if, with, range";
    for (const Function& function : functions())
      if (available(function)) known.append(", ").append(function.name);
    return refuse(name + " is not known; a template can have " + known);
  }

  void step(size_t bytes = 0) {
    const size_t steps = 1 + bytes / kBytesPerStep;
    if (steps > steps_left_)
      refuse("it takes more than " + std::to_string(kMaxTemplateSteps) + " steps");
    steps_left_ -= std::min(steps, steps_left_);
  }

  // --- Statements ------------------------------------------------------------------------------

  void write(std::string_view piece) {
    if (dry() || fault_) return;
    if (piece.size() > limit_ - out_.size())
      refuse("more than " + std::to_string(limit_) + " bytes result from it");
    else
      out_ += piece;
  }

  void statement(const Node& node) {
    at_ = node.at;
    step();
    if (node.kind == Kind::kText) return write(node.text);
    if (node.kind == Kind::kBreak || node.kind == Kind::kContinue) {
      if (!dry()) jump_ = node.kind == Kind::kBreak ? Jump::kBreak : Jump::kContinue;
      return;
    }
    const Node& head = node.parts[0];
    if (node.kind == Kind::kPrint) {
      const Value value = pipeline(head);
      if (head.variables.empty()) write(printed(value));
      return;
    }
    const size_t outer = variables_.size();
    const Value value = pipeline(head);
    const bool taken = node.kind == Kind::kRange ? loop(node, value) : truth(value);
    if (node.kind != Kind::kRange && (taken || dry()))
      block(node.parts[1], node.kind == Kind::kWith ? value : dot_);
    if (!taken || dry()) block(node.parts[2], dot_);
    variables_.resize(outer);
  }

  void block(const Node& list, Value dot) {
    const size_t outer = variables_.size();
    step(size_of(dot));
    std::swap(dot, dot_);
    for (auto one = list.parts.begin(); one != list.parts.end() && goes_on(); ++one)
      statement(*one);
    dot_ = std::move(dot);
    variables_.resize(outer);
  }

  /// False if there is nothing to go through.
  bool loop(const Node& node, const Value& over) {
    const std::vector<std::string>& names = node.parts[0].variables;
    const auto round = [&](const Value& key, const Value& element) {
      if (!names.empty()) assign(names.back(), element);
      if (names.size() == 2) assign(names.front(), key);
      block(node.parts[1], element);
      return std::exchange(jump_, Jump::kNone) != Jump::kBreak && !fault_;
    };
    if (over.group == kServiceLabels) {
      for (const auto& [key, value] : labels())
        if (!round({key}, {value})) break;
      return !labels().empty();
    }
    const auto* count = std::get_if<int64_t>(&over.scalar);
    if (count == nullptr || names.size() == 2) {
      refuse("range takes .Service.Labels, or a number with one variable at most");
      return false;
    }
    for (int64_t i = 0; i < (dry() ? 1 : *count); ++i)
      if (!round({}, {i})) break;
    return *count > 0;
  }

  // --- Expressions -----------------------------------------------------------------------------

  static size_t size_of(const Value& value) {
    const auto* text = std::get_if<std::string>(&value.scalar);
    return text == nullptr ? 0 : text->size();
  }

  /// Null after a fault.
  Variable* variable(std::string_view name) {
    constexpr size_t kBytesPerComparison = 16;
    step(variables_.size() * kBytesPerComparison);
    for (auto one = variables_.rbegin(); one != variables_.rend() && !fault_; ++one)
      if (one->name == name) return &*one;
    refuse("variable " + std::string(name) + " is not defined");
    return nullptr;
  }

  void assign(std::string_view name, const Value& value) {
    if (Variable* found = variable(name)) found->value = value;
  }

  Value pipeline(const Node& node) {
    std::optional<Value> value;
    for (const Node& one : node.parts) value = command(one.parts, std::move(value));
    for (const std::string& name : node.variables) {
      if (node.declares)
        variables_.push_back({name, value});
      else
        assign(name, value.value_or(Value{}));
    }
    return std::move(value).value_or(Value{});
  }

  Value command(std::span<const Node> words, std::optional<Value> piped) {
    if (words[0].kind != Kind::kFunction)
      return words.size() == 1 && !piped ? operand(words[0])
                                         : refuse("only a function takes arguments");
    const std::string& name = words[0].text;
    const auto function = std::ranges::find(functions(), name, &Function::name);
    if (function == functions().end() || !available(*function)) return unknown(name);
    const size_t count = words.size() - (piped ? 0 : 1);
    if (count < function->least || count > function->most)
      return refuse(name + " cannot take " + std::to_string(count) + " arguments");
    std::vector<Value> values;
    for (const Node& word : words.subspan(1)) {
      values.push_back(operand(word));
      if ((name == "and" || name == "or") && !dry() && truth(values.back()) == (name == "or"))
        return values.back();
    }
    if (piped) values.push_back(std::move(*piped));
    Value out = fault_ ? Value{} : (this->*function->call)(name, values);
    step(size_of(out));
    return out;
  }

  Value operand(const Node& node) {
    if (fault_) return {};
    Value out;
    if (node.kind == Kind::kString) {
      out.scalar = node.text;
    } else if (node.kind == Kind::kNumber) {
      out.scalar = node.number;
    } else if (node.kind == Kind::kBool) {
      out.scalar = node.number != 0;
    } else if (node.kind == Kind::kFunction) {
      out = command({&node, 1}, std::nullopt);
    } else if (node.kind == Kind::kPipeline) {
      out = pipeline(node);
    } else if (node.kind == Kind::kFields) {
      const Value of = operand(node.parts[0]);
      out = of.group ? field(*of.group + node.text)
                     : refuse(node.text +
                              " is asked of a value without fields; inside with and "
                              "range, begin with $, as in $.Task.Slot");
    } else if (node.text.empty()) {
      out = dot_;
    } else if (const Variable* found = variable(node.text)) {
      out = found->value ? *found->value : lack(node.text);
    }
    step(size_of(out));
    return out;
  }

  const std::map<std::string, std::string>& labels() {
    static const std::map<std::string, std::string> kPlaceholder = {{"", ""}};
    if (!dry() && !scope_.labels) lack(kServiceLabels);
    return dry() || !scope_.labels ? kPlaceholder : *scope_.labels;
  }

  Value field(const std::string& path) {
    if (is_string_field(path)) {
      if (dry()) return {};
      const auto found = scope_.fields.find(path);
      return found == scope_.fields.end() ? lack(path) : Value{found->second};
    }
    if (is_below(path, kServiceLabels) && path.size() > kServiceLabels.size() + 1) {
      const auto found = labels().find(path.substr(kServiceLabels.size() + 1));
      if (found != labels().end()) return {found->second};
      return dry() ? Value{} : refuse(path + ": the service has no such label");
    }
    const auto within = [&](std::string_view one) { return one == path || is_below(one, path); };
    return std::ranges::any_of(kTemplateFields, within) ? Value{{}, path} : unknown(path);
  }

  bool truth(const Value& value) {
    if (value.group) return value.group != kServiceLabels || !labels().empty();
    return std::visit([](const auto& one) { return one != std::decay_t<decltype(one)>{}; },
                      value.scalar);
  }

  /// `map[a:1 b:2]` for the labels, and `{x86_64 linux}` for fields.
  std::string printed(const Value& value) {
    if (!value.group) return scalar_text(value.scalar);
    if (value.group->empty()) refuse("the dot cannot be printed here; name a field of it");
    const bool map = value.group == kServiceLabels;
    std::string out;
    std::string last;
    if (map)
      for (const auto& [key, label] : labels())
        out.append(" ").append(key).append(":").append(label);
    for (const std::string_view one : kTemplateFields) {
      if (!is_below(one, *value.group)) continue;
      const std::string member(one.substr(0, one.find('.', value.group->size() + 1)));
      if (std::exchange(last, member) != member) out += " " + printed(field(member));
    }
    step(out.size());
    return fault_ ? "" : (map ? "map[" : "{") + out.erase(0, 1) + (map ? "]" : "}");
  }

  // --- Functions -------------------------------------------------------------------------------

  static std::span<const Function> functions() {
    constexpr size_t kAny = SIZE_MAX;
    static constexpr std::array<Function, 20> kFunctions = {{
        {"and", 1, kAny, &Expansion::last},      {"or", 1, kAny, &Expansion::last},
        {"not", 1, 1, &Expansion::negate},       {"eq", 2, kAny, &Expansion::compare},
        {"ne", 2, 2, &Expansion::compare},       {"lt", 2, 2, &Expansion::compare},
        {"le", 2, 2, &Expansion::compare},       {"gt", 2, 2, &Expansion::compare},
        {"ge", 2, 2, &Expansion::compare},       {"len", 1, 1, &Expansion::length},
        {"index", 2, 2, &Expansion::index},      {"slice", 1, 3, &Expansion::slice},
        {"print", 1, kAny, &Expansion::print},   {"println", 0, kAny, &Expansion::print},
        {"printf", 1, kAny, &Expansion::format}, {"urlquery", 1, kAny, &Expansion::print},
        {"join", 1, kAny, &Expansion::join},     {"env", 1, 1, &Expansion::look_up},
        {"config", 1, 1, &Expansion::look_up},   {"secret", 1, 1, &Expansion::look_up},
    }};
    return kFunctions;
  }

  [[nodiscard]] bool available(const Function& function) const {
    return scope_.look_up || !is_look_up(function.name);
  }

  template <class T>
  T argument(std::string_view function, const Value& value) {
    if (const T* found = std::get_if<T>(&value.scalar); found && !value.group) return *found;
    refuse(std::string(function) + " needs a " + (std::is_integral_v<T> ? "number" : "string") +
           " where it has something else");
    return {};
  }

  /// `command` has dealt with the values before it.
  Value last(std::string_view, Values values) { return values.back(); }

  Value negate(std::string_view, Values values) { return {!truth(values[0])}; }

  Value compare(std::string_view name, Values values) {
    const TemplateScalar& a = values[0].scalar;
    bool equal = false;
    for (const Value& other : values.subspan(1)) {
      if (values[0].group || other.group || a.index() != other.scalar.index() ||
          (std::holds_alternative<bool>(a) && name != "eq" && name != "ne"))
        return refuse(std::string(name) +
                      " cannot compare these types; fields are strings, so "
                      "write eq .Task.Slot \"1\"");
      equal = equal || a == other.scalar;
    }
    if (name == "eq" || name == "ne") return {equal == (name == "eq")};
    return {equal ? name.ends_with('e') : (a < values[1].scalar) == name.starts_with('l')};
  }

  Value length(std::string_view name, Values values) {
    return {static_cast<int64_t>(values[0].group == kServiceLabels
                                     ? labels().size()
                                     : argument<std::string>(name, values[0]).size())};
  }

  Value index(std::string_view name, Values values) {
    if (values[0].group == kServiceLabels) {
      const auto found = labels().find(argument<std::string>(name, values[1]));
      return found == labels().end() ? Value{} : Value{found->second};
    }
    const auto text = argument<std::string>(name, values[0]);
    const auto at = static_cast<uint64_t>(argument<int64_t>(name, values[1]));
    if (at < text.size()) return {int64_t{static_cast<uint8_t>(text[at])}};
    return dry() ? Value{int64_t{0}} : refuse("index is out of the string's range");
  }

  Value slice(std::string_view name, Values values) {
    const auto text = argument<std::string>(name, values[0]);
    std::array<uint64_t, 2> bounds = {0, text.size()};
    for (size_t i = 1; i < values.size(); ++i)
      bounds.at(i - 1) = static_cast<uint64_t>(argument<int64_t>(name, values[i]));
    if (bounds[0] <= bounds[1] && bounds[1] <= text.size())
      return {text.substr(bounds[0], bounds[1] - bounds[0])};
    return dry() ? Value{} : refuse("slice is out of the string's range");
  }

  Value print(std::string_view name, Values values) {
    const auto is_string = [](const Value& one) {
      return !one.group && std::holds_alternative<std::string>(one.scalar);
    };
    std::string out;
    for (size_t i = 0; i < values.size() && !fault_; ++i) {
      if (i > 0 && (name == "println" || (!is_string(values[i - 1]) && !is_string(values[i]))))
        out += ' ';
      out += printed(values[i]);
    }
    return {name == "println" ? out + '\n' : name == "urlquery" ? query_escaped(out) : out};
  }

  Value format(std::string_view name, Values values) {
    const auto verbs = argument<std::string>(name, values[0]);
    std::vector<TemplateScalar> scalars;
    for (const Value& one : values.subspan(1)) {
      if (one.group) return refuse("printf takes strings, numbers and booleans");
      scalars.push_back(one.scalar);
    }
    step(scalars.size() * kMaxFormatWidth);
    // Without a verb, the format may be a placeholder.
    if (fault_ || (dry() && verbs.find('%') == verbs.npos)) return {};
    auto out = format_scalars(verbs, scalars);
    return out ? Value{std::move(*out)} : refuse(out.error().message);
  }

  Value join(std::string_view name, Values values) {
    const auto between = argument<std::string>(name, values[0]);
    std::string out;
    for (size_t i = 1; i < values.size() && !fault_; ++i) {
      if (i > 1) out += between;
      out += argument<std::string>(name, values[i]);
      step(between.size());
    }
    return {std::move(out)};
  }

  Value look_up(std::string_view name, Values values) {
    const auto wanted = argument<std::string>(name, values[0]);
    if (dry() || fault_) return {};
    auto found = scope_.look_up(name, wanted);
    if (found) return {std::move(*found)};
    const bool lacking = found.error().code == ErrorCode::kNotFound;
    return refuse(found.error().message, lacking ? ErrorCode::kNotFound : ErrorCode::kInvalid);
  }

  std::string_view text_;
  const TemplateScope& scope_;
  size_t limit_;
  Mode mode_;
  size_t steps_left_;
  Value dot_;
  std::vector<Variable> variables_;
  Jump jump_ = Jump::kNone;
  size_t at_ = 0;  ///< of the present statement
  std::string out_;
  std::optional<Error> fault_;
  size_t fault_at_ = 0;
};

/// `.A.B`; empty for any other operand.
std::string_view path_from_dot(const TemplateNode& node) {
  using Kind = TemplateNode::Kind;
  const bool from_dot = node.kind == Kind::kFields && node.parts[0].kind == Kind::kVariable &&
                        node.parts[0].text.empty();
  return from_dot ? std::string_view(node.text) : std::string_view();
}

bool is_plain_statement(const TemplateNode& node) {
  using Kind = TemplateNode::Kind;
  if (node.kind != Kind::kPrint) return node.kind == Kind::kText;
  const TemplateNode& pipeline = node.parts[0];
  if (pipeline.parts.size() != 1 || !pipeline.variables.empty()) return false;
  std::span<const TemplateNode> words = pipeline.parts[0].parts;
  if (words.size() > 1 && words[0].kind == Kind::kFunction) {
    const std::string& name = words[0].text;
    const bool of_label = name == "index" && path_from_dot(words[1]) == kServiceLabels;
    if (of_label || name == "join" || is_look_up(name)) words = words.subspan(of_label ? 2 : 1);
  }
  return std::ranges::all_of(words, [](const TemplateNode& word) {
    const std::string_view path = path_from_dot(word);
    return word.kind == Kind::kString || is_string_field(path) || is_below(path, kServiceLabels);
  });
}

}  // namespace

Result<std::string> expand_template(std::string_view text, const TemplateScope& scope,
                                    size_t limit) {
  const auto all = parse_template(text);
  if (!all) return fail(all.error());
  return Expansion(text, scope, limit, Expansion::Mode::kExpand).run(*all);
}

Result<std::string> check_template(std::string_view text, const TemplateScope& scope,
                                   size_t limit) {
  const auto all = parse_template(text);
  if (!all) return fail(all.error());
  auto names = Expansion(text, scope, limit, Expansion::Mode::kEveryBranch).run(*all);
  if (!names) return names;
  return Expansion(text, scope, limit, Expansion::Mode::kKnownParts).run(*all);
}

bool has_template_logic(std::string_view text) {
  const auto all = parse_template(text);
  return all && !std::ranges::all_of(all->parts, is_plain_statement);
}

}  // namespace kith
