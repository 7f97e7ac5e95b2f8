#pragma once

#include <functional>
#include <string>
#include <vector>

#include "project_scene.h"

namespace kith::sim {

/// One way through the plan of an operation, or through its undo.
struct ProjectStory {
  std::string name;
  ProjectScene::Start start = ProjectScene::Start::kProtected;
  Operation::State end = Operation::State::kFinished;  ///< without a crash
  /// Prepares the scene, and starts the command.
  std::function<void(ProjectScene&)> begin;
  bool variant = false;  ///< it has the steps of another, with the hosts in other roles
};
[[nodiscard]] const std::vector<ProjectStory>& project_stories();

/// For `./run sim --faults operation`: the seed picks a story, and when and how a host crashes.
/// `world` has not started. Gives when the story began.
Duration play_project_story(World& world);

}  // namespace kith::sim
