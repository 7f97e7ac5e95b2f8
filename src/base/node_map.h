#pragma once

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <iterator>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/ids.h"

namespace kith {

/// A map by node, in the order of ids, with the words of std::map. Ids are spread evenly, so a
/// search begins where its id is likely to be and touches two or three lines of the cache, where a
/// tree touches one a level; ids that are not take O(log n). To insert or erase is O(n), and ends
/// all iterators; references to other elements stay good.
template <class T>
class NodeMap {
 public:
  using value_type = std::pair<const NodeId, T>;

 private:
  struct Cell {
    uint64_t short_id = 0;
    std::unique_ptr<value_type> element;
  };
  template <class Element>
  struct Iterator {
    using iterator_category = std::forward_iterator_tag;
    using value_type = std::remove_const_t<Element>;
    using difference_type = std::ptrdiff_t;

    Element& operator*() const { return *cell->element; }
    Element* operator->() const { return cell->element.get(); }
    Iterator& operator++() { return *this = {cell + 1}; }
    Iterator operator++(int) { return {cell++}; }
    bool operator==(const Iterator&) const = default;

    const Cell* cell = nullptr;
  };

 public:
  using iterator = Iterator<value_type>;
  using const_iterator = Iterator<const value_type>;

  NodeMap() = default;
  NodeMap(const NodeMap& other) {
    for (const value_type& element : other) try_emplace(element.first, element.second);
  }
  NodeMap(NodeMap&&) noexcept = default;
  NodeMap& operator=(NodeMap other) noexcept {
    cells_ = std::move(other.cells_);
    return *this;
  }

  [[nodiscard]] size_t size() const { return cells_.size(); }
  [[nodiscard]] bool empty() const { return cells_.empty(); }
  [[nodiscard]] iterator begin() { return {cells_.data()}; }
  [[nodiscard]] iterator end() { return {cells_.data() + size()}; }
  [[nodiscard]] const_iterator begin() const { return {cells_.data()}; }
  [[nodiscard]] const_iterator end() const { return {cells_.data() + size()}; }

  [[nodiscard]] iterator find(const NodeId& id) { return {std::as_const(*this).find(id).cell}; }
  [[nodiscard]] const_iterator find(const NodeId& id) const {
    const size_t index = place_of(id);
    return holds(index, id) ? const_iterator{&cells_[index]} : end();
  }
  [[nodiscard]] bool contains(const NodeId& id) const { return find(id) != end(); }
  /// It is there (asserted).
  [[nodiscard]] const T& at(const NodeId& id) const {
    const auto found = find(id);
    assert(found != end());
    return found->second;
  }

  template <class... Args>
  std::pair<iterator, bool> try_emplace(const NodeId& id, Args&&... args) {
    const size_t index = place_of(id);
    const bool fresh = !holds(index, id);
    if (fresh)
      cells_.insert(
          cells_.begin() + static_cast<std::ptrdiff_t>(index),
          {id.short_id(), std::make_unique<value_type>(id, T(std::forward<Args>(args)...))});
    return {{&cells_[index]}, fresh};
  }
  T& operator[](const NodeId& id) { return try_emplace(id).first->second; }
  bool erase(const NodeId& id) {
    const size_t index = place_of(id);
    if (!holds(index, id)) return false;
    cells_.erase(cells_.begin() + static_cast<std::ptrdiff_t>(index));
    return true;
  }
  void clear() { cells_.clear(); }

 private:
  [[nodiscard]] bool holds(size_t index, const NodeId& id) const {
    return index < size() && cells_[index].element->first == id;
  }

  /// Of the first that is not before `id`.
  [[nodiscard]] size_t place_of(const NodeId& id) const {
    const uint64_t wanted = id.short_id();
    auto low = static_cast<size_t>((wanted >> 32) * size() >> 32);
    size_t high = low;
    for (size_t step = 1; low > 0 && cells_[low - 1].short_id >= wanted; step *= 2)
      low -= std::min(low, step);
    for (size_t step = 1; high < size() && cells_[high].short_id <= wanted; step *= 2)
      high = std::min(size(), high + step);
    while (low < high) {
      const size_t middle = low + (high - low) / 2;
      const Cell& cell = cells_[middle];
      if (cell.short_id != wanted ? cell.short_id < wanted : cell.element->first < id)
        low = middle + 1;
      else
        high = middle;
    }
    return low;
  }

  std::vector<Cell> cells_;
};

}  // namespace kith
