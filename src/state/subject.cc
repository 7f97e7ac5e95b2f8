#include "state/subject.h"

namespace kith {

Subject Subject::of(std::string_view service) {
  const std::string unit(service.substr(0, service.find('_')));
  const Subject host = of_unit(unit);
  if (unit_name_of(host.name) == unit &&
      service.substr(0, service.find('.')) == HostUnit{unit}.service())
    return host;
  return {Kind::kService, std::string(service)};
}

Subject Subject::of_project(const std::string& project, bool is_unit) {
  if (!is_unit) return {Kind::kProject, project};
  return {Kind::kHost, project.substr(project.find('-') + 1)};
}

Subject Subject::whole(const std::string& project) const {
  return is_host() ? *this : of_project(project, false);
}

std::string Subject::text() const {
  return is_host() ? "protected host " + name : name;
}

std::string Subject::with_kind() const {
  return kind == Kind::kService ? "service " + name : text();
}

std::string Subject::voters() const {
  return is_host() ? "the hosts" : "its voters";
}

std::string Subject::move_arguments() const {
  return (is_host() ? "--all -p " : kind == Kind::kProject ? "--stack " : "") + name;
}

std::string Subject::move_command(const std::string& to) const {
  return "`kith move " + move_arguments() + " " + to + "`";
}

std::string Subject::logs_command() const {
  return (kind == Kind::kService ? "`kith logs " : "`kith logs -p ") + name + "`";
}

std::string Subject::tasks_command() const {
  return (is_host() ? "`kith explain " : "`kith service ps ") + name + "`";
}

}  // namespace kith
