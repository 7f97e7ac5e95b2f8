#include "state/json_read.h"

namespace kith::json_read {

void Fault::add(const std::string& path, const Json& value, std::string_view why) {
  constexpr size_t kMaxShown = 80;
  if (any()) return;
  std::string shown = dump_sorted(value);
  if (shown.size() > kMaxShown) shown = shown.substr(0, kMaxShown) + "...";
  message = path + ": " + shown + ": " + std::string(why);
}

Value::Value(const Json* json, std::string path, Fault& fault)
    : json_(json != nullptr && json->is_null() ? nullptr : json),
      path_(std::move(path)),
      fault_(&fault) {}

void Value::for_each(const std::function<void(const Value&)>& each) const {
  if (json_ == nullptr) return;
  if (!json_->is_array()) return refuse("must be a list");
  for (size_t i = 0; i < json_->size(); ++i)
    each(Value(&(*json_)[i], path_ + "[" + std::to_string(i) + "]", *fault_));
}

void Value::refuse(std::string_view why) const {
  static const Json kNothing;
  fault_->add(path_, json_ == nullptr ? kNothing : *json_, why);
}

Value Value::operator[](std::string_view key) const {
  const std::string path = path_.empty() ? std::string(key) : path_ + "." + std::string(key);
  if (json_ == nullptr) return {nullptr, path, *fault_};
  if (!json_->is_object()) {
    refuse("must be an object");
    return {nullptr, path, *fault_};
  }
  return {member(*json_, key), path, *fault_};
}

bool Value::read(std::string& out) const {
  if (json_ == nullptr) return false;
  if (!json_->is_string()) return refuse("must be a text"), false;
  out = json_->get_ref<const std::string&>();
  return true;
}

bool Value::read(bool& out) const {
  if (json_ == nullptr) return false;
  if (!json_->is_boolean()) return refuse("must be true or false"), false;
  out = json_->get<bool>();
  return true;
}

bool Value::read(std::map<std::string, std::string>& out) const {
  if (json_ == nullptr) return false;
  if (!json_->is_object()) return refuse("must be an object"), false;
  std::map<std::string, std::string> map;
  for (auto at = json_->begin(); at != json_->end(); ++at) {
    if (!at->is_string()) return refuse("its values must be texts"), false;
    map[at.key()] = at->get<std::string>();
  }
  out = std::move(map);
  return true;
}

bool Value::read_double(double& out) const {
  if (json_ == nullptr) return false;
  if (!json_->is_number()) return refuse("must be a number"), false;
  out = json_->get<double>();
  return true;
}

bool Value::read_integer(int64_t& out, int64_t least, int64_t most) const {
  if (json_ == nullptr) return false;
  if (!json_->is_number_integer()) return refuse("must be a whole number"), false;
  const bool over = json_->is_number_unsigned() &&
                    json_->get<uint64_t>() > uint64_t{std::numeric_limits<int64_t>::max()};
  const int64_t value = over ? 0 : json_->get<int64_t>();
  if (over || value < least || value > most) {
    refuse("must be from " + std::to_string(least) + " to " + std::to_string(most));
    return false;
  }
  out = value;
  return true;
}

}  // namespace kith::json_read
