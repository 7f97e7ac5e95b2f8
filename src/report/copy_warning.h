#pragma once

namespace kith {

/// The code of a warning that the copy of one project of a protected host fails. Programs read it
/// among the warnings. It is no fault of its own, because that project's verdict has it too.
constexpr const char* kProjectCopyWarning = "project_copy";

}  // namespace kith
