#include "compose/yaml.h"

#include <set>
#include <sstream>

#include <yaml-cpp/depthguard.h>
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include "base/odd_blanks.h"
#include "base/text.h"

namespace kith::compose {
namespace {

/// Thrown once, when it makes no sense to go on.
struct Stop {};

class Ignoring final : public YAML::EventHandler {
 public:
  void OnDocumentStart(const YAML::Mark&) override {}
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t,
                const std::string&) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}
};

/// YAML::LoadAll reads some broken files for ever: a comma at the start is one.
bool has_too_many_documents(const std::string& text) {
  constexpr int kMaxDocuments = 100;
  std::istringstream in(text);
  YAML::Parser parser(in);
  Ignoring events;
  for (int count = 0; count <= kMaxDocuments; ++count)
    if (!parser.HandleNextDocument(events)) return false;
  return true;
}

class Reader {
 public:
  Reader(std::shared_ptr<const Source> source, Budget& budget, Faults& faults)
      : source_(std::move(source)), budget_(budget), faults_(faults) {}

  Node node(const YAML::Node& from, const std::string& path, size_t depth) {
    Node out;
    out.place = place(from);
    if (depth > kMaxDepth)
      stop(out.place, path, "nested more than " + std::to_string(kMaxDepth) + " deep");
    if (budget_.nodes == 0) too_large(out.place, path, std::to_string(kMaxNodes) + " values");
    budget_.nodes -= 1;
    if (from.Tag() == "!reset") out.tag = Node::Tag::kReset;
    if (from.Tag() == "!override") out.tag = Node::Tag::kOverride;
    if (from.IsScalar()) {
      scalar(from, path, out);
    } else if (from.IsSequence()) {
      out.kind = Node::Kind::kList;
      for (const YAML::Node& item : from)
        out.items.push_back(
            node(item, path + "[" + std::to_string(out.items.size()) + "]", depth + 1));
    } else if (from.IsMap()) {
      out.kind = Node::Kind::kMap;
      map(from, path, depth, out);
    }
    return out;
  }

 private:
  [[nodiscard]] Place place(const YAML::Node& from) const {
    return {source_, from.Mark().line + 1};
  }
  [[noreturn]] void stop(const Place& at, const std::string& path, const std::string& why) {
    faults_.add(at, path, why);
    throw Stop{};
  }
  [[noreturn]] void too_large(const Place& at, const std::string& path, const std::string& limit) {
    stop(at, path,
         "the project's files have more than " + limit +
             ", counting each use of an alias; shorten them, or split the project");
  }

  void scalar(const YAML::Node& from, const std::string& path, Node& out) {
    std::set<std::string> unset;
    auto text = interpolate(from.Scalar(), *source_->variables, unset);
    if (!text) {
      faults_.add(out.place, path, text.error().message);  // the text may be a password
      return;
    }
    for (const std::string& name : unset) faults_.warn(out.place, path, unset_words(name));
    if (budget_.text < text->size()) too_large(out.place, path, "8 MiB of text");
    budget_.text -= text->size();
    out.text = std::move(*text);
    out.quoted = from.Tag() == "!" || from.Tag() == "tag:yaml.org,2002:str" ||
                 from.Scalar().find('$') != std::string::npos;
    out.kind = Node::Kind::kScalar;
  }

  void map(const YAML::Node& from, const std::string& path, size_t depth, Node& out) {
    const std::string prefix = path.empty() ? "" : path + ".";
    std::vector<YAML::Node> merged;
    for (const auto& pair : from) {
      if (!pair.first.IsScalar()) {
        faults_.add(place(pair.first), path, "a key must be one word");
        continue;
      }
      const std::string& key = pair.first.Scalar();
      if (key == "<<" && pair.first.Tag() != "!") {
        merged.push_back(pair.second);
        continue;
      }
      if (out.find(key) != nullptr) {
        faults_.add(place(pair.first), prefix + key, "appears twice; keep one of them");
        continue;
      }
      Node value = node(pair.second, prefix + key, depth + 1);
      // What is not there is marked anywhere.
      if (value.kind == Node::Kind::kNull) value.place = place(pair.first);
      out.members.push_back({key, std::move(value), place(pair.first)});
    }
    for (const YAML::Node& one : merged) merge(one, path, depth, out);
  }

  /// `<<: *anchor` or `<<: [*a, *b]`: what stands here goes first, then the earlier.
  void merge(const YAML::Node& from, const std::string& path, size_t depth, Node& out) {
    if (from.IsSequence()) {
      for (const YAML::Node& one : from) merge_one(one, path, depth, out);
    } else {
      merge_one(from, path, depth, out);
    }
  }
  void merge_one(const YAML::Node& from, const std::string& path, size_t depth, Node& out) {
    Node other = node(from, path, depth + 1);
    if (other.kind != Node::Kind::kMap) {
      faults_.add(place(from), path,
                  "<< takes a group of keys, or a list of them: not " + shown(other));
      return;
    }
    for (Member& member : other.members)
      if (out.find(member.key) == nullptr) out.members.push_back(std::move(member));
  }

  std::shared_ptr<const Source> source_;
  Budget& budget_;
  Faults& faults_;
};

/// Whether the line has a value such as `*/5 * * * *` or `@daily`, which is no alias either.
bool needs_quotes(const std::string& text, int line) {
  std::istringstream lines(text);
  std::string words;
  for (int at = 0; at < line; ++at) std::getline(lines, words);
  for (const char* before : {": ", "- "})
    for (const char* start : {"*/", "* ", "*.", "@"})
      if (words.find(std::string(before) + start) != words.npos) return true;
  return false;
}

/// Where the parser only says what it expected.
std::string advice_at(const std::string& text, int line) {
  for (const OddBlank& blank : find_odd_blanks(text))
    if (blank.line >= line - 1 && blank.line <= line) return blank.advice;
  if (needs_quotes(text, line))
    return "put a value that begins with * or @ in quotes, as in \"*/5 * * * *\"";
  return "look here and at the line before for its indentation, a quote or bracket that is not "
         "closed, and a `key: value` without its space";
}

}  // namespace

std::vector<Node> read_yaml(const std::string& written, const std::shared_ptr<const Source>& source,
                            Budget& budget, Faults& faults) {
  const auto decoded = text_in_file(written);
  if (!decoded || written.size() > kMaxFile) {
    faults.add({source, 0}, "", decoded ? "larger than 1 MiB" : decoded.error().message);
    return {};
  }
  const std::string& text = *decoded;
  constexpr const char* kNoKeys = "holds no keys; a Compose file begins with `services:`";
  try {
    if (has_too_many_documents(text)) {
      faults.add({source, 0}, "",
                 "not YAML, or more than 100 documents; look for a stray , ] or }");
      return {};
    }
    std::vector<Node> documents;
    for (const YAML::Node& root : YAML::LoadAll(text)) {
      if (root.IsMap())
        documents.push_back(Reader(source, budget, faults).node(root, "", 0));
      else if (!root.IsNull())
        faults.add({source, documents.empty() ? 0 : root.Mark().line + 1}, "", kNoKeys);
    }
    return documents;
  } catch (const YAML::DeepRecursion&) {
    faults.add({source, 0}, "", "nested too deep to be read");
  } catch (const YAML::Exception& wrong) {
    faults.add({source, wrong.mark.line + 1}, "",
               "not YAML: " + wrong.msg + "; " + advice_at(text, wrong.mark.line + 1));
  } catch (const Stop&) {
  }
  return {};
}

}  // namespace kith::compose
