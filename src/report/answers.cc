#include "report/answers.h"

#include "base/json_fields.h"

namespace kith {

KITH_FIELDS(SymptomAnswer, code, text, output, service, project)
KITH_FIELDS(FaultAnswer, key, code, title, host, services, projects, local, urgency, symptoms)
KITH_FIELDS(EventAnswer, at, at_ms, type, action, id, name, text, attributes, summary)
KITH_FIELDS(EventRow, at, type, action, text, summary)
KITH_FIELDS(ConflictAnswer, key, reason, lost_at, lost_author, won_at, won_author, lost, id,
            removal, doubt, restorable, obstacle, in_use, current)
KITH_FIELDS(KeptCopyAnswer, id, name, path, volume, form, bytes, files, names, partial, power_cut)

template <class Answer>
Json answer_json(const Answer& answer) {
  if constexpr (std::is_same_v<Answer, ConflictAnswer>)
    return json_fields::write_present(answer);
  else
    return json_fields::write(answer);
}

template <class Answer>
Answer answer_from(const Json& json) {
  Answer out;
  json_fields::read(json, out);
  return out;
}

template Json answer_json(const SymptomAnswer&);
template Json answer_json(const FaultAnswer&);
template Json answer_json(const EventAnswer&);
template Json answer_json(const EventRow&);
template Json answer_json(const ConflictAnswer&);
template Json answer_json(const KeptCopyAnswer&);
template SymptomAnswer answer_from(const Json&);
template FaultAnswer answer_from(const Json&);
template EventAnswer answer_from(const Json&);
template ConflictAnswer answer_from(const Json&);
template KeptCopyAnswer answer_from(const Json&);

}  // namespace kith
