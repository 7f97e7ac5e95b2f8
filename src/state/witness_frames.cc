#include "state/witness_frames.h"

#include <algorithm>
#include <tuple>

#include "state/wire.h"

namespace kith::witness {
namespace {

// A struct is an array of its fields. What a later version appends is skipped.
auto fields(Endpoint& one) {
  return std::tie(one.host, one.port);
}
auto fields(VotersDoc& one) {
  return std::tie(one.group, one.number, one.voters);
}
auto fields(Letter& one) {
  return std::tie(one.slot, one.sealed);
}
auto fields(Cursor& one) {
  return std::tie(one.boot, one.sequence);
}
auto fields(Hello& one) {
  return std::tie(one.name, one.version, one.address);
}
auto fields(Enrolment& one) {
  return std::tie(one.link_key.secret, one.refusal);
}
auto fields(Outline::Member& one) {
  return std::tie(one.node, one.address);
}
auto fields(Outline& one) {
  return std::tie(one.name, one.members, one.voters, one.gone);
}
auto fields(Poll& one) {
  return std::tie(one.read, one.reaches, one.primaries, one.deposits, one.lets_go);
}
auto fields(Answer& one) {
  return std::tie(one.read, one.more, one.other_side, one.silent, one.writing, one.store_fault,
                  one.letters, one.hears, one.stops);
}
auto fields(Nudge&) {
  return std::tie();
}
auto fields(LeaseFrame& one) {
  return std::tie(one.message);
}

template <class T>
constexpr bool kIsList = false;
template <class T>
constexpr bool kIsList<std::vector<T>> = !std::is_same_v<T, uint8_t>;

template <class T>
void pack_value(wire::Packer& to, T& value) {
  if constexpr (requires { fields(value); }) {
    to.pack_array(std::tuple_size_v<decltype(fields(value))>);
    std::apply([&](auto&... field) { (pack_value(to, field), ...); }, fields(value));
  } else if constexpr (kIsList<T>) {
    if (value.size() > kMaxElements) value.resize(kMaxElements);
    to.pack_array(static_cast<uint32_t>(value.size()));
    for (auto& element : value) pack_value(to, element);
  } else if constexpr (std::is_same_v<T, NodeId>) {
    wire::pack_node(to, value);
  } else if constexpr (std::is_same_v<T, std::string>) {
    wire::pack_text(to, std::string_view(value).substr(0, kMaxText));
  } else if constexpr (std::is_integral_v<T>) {
    to.pack(value);
  } else {
    wire::pack_bytes(to, value);
  }
}

template <class T>
bool read_value(const msgpack::object& from, T& value) {
  if constexpr (requires { fields(value); }) {
    wire::Elements elements(from);
    [[maybe_unused]] const auto next = [&](auto& field) {
      const msgpack::object* element = elements.next();
      return element != nullptr && read_value(*element, field);
    };
    return elements.good() &&
           std::apply([&](auto&... field) { return (next(field) && ...); }, fields(value));
  } else if constexpr (kIsList<T>) {
    if (from.type != msgpack::type::ARRAY || from.via.array.size > kMaxElements) return false;
    return std::ranges::all_of(
        std::span(from.via.array.ptr, from.via.array.size),
        [&](const auto& one) { return read_value(one, value.emplace_back()); });
  } else if constexpr (std::is_same_v<T, std::string>) {
    return wire::read(from, value) && value.size() <= kMaxText;
  } else {
    return wire::read(from, value);
  }
}

template <size_t kIndex = 0>
std::optional<Frame> read_frame(size_t index, const msgpack::object& from) {
  if constexpr (kIndex == std::variant_size_v<Frame>) {
    return std::nullopt;
  } else {
    if (index != kIndex) return read_frame<kIndex + 1>(index, from);
    std::variant_alternative_t<kIndex, Frame> frame{};
    if (!read_value(from, frame)) return std::nullopt;
    return frame;
  }
}

}  // namespace

Bytes encode(Frame frame) {
  wire::Buffer buffer;
  wire::Packer to(buffer);
  to.pack(frame.index());
  std::visit([&](auto& one) { pack_value(to, one); }, frame);
  return buffer.take();
}

std::optional<Frame> decode_frame(ByteView bytes) {
  const auto parsed = bytes.empty() ? std::nullopt : wire::parse(bytes.subspan(1));
  return parsed ? read_frame(bytes[0], parsed->get()) : std::nullopt;
}

}  // namespace kith::witness
