// The records that nodes sign: msgpack maps by field name. Both directions go through one list of
// fields a type, so that they cannot differ.

#include <algorithm>
#include <functional>

#include "gossip/message.h"
#include "state/introduction.h"
#include "state/mesh_record.h"
#include "state/records.h"
#include "state/storage.h"
#include "state/wire.h"

namespace kith {
namespace {

class FieldPacker {
 public:
  void operator()(std::string_view name, const std::string& value) {
    pack(name, [&](wire::Packer& to) { wire::pack_text(to, value); });
  }
  void operator()(std::string_view name, const NodeId& value) {
    pack(name, [&](wire::Packer& to) { wire::pack_node(to, value); });
  }
  void operator()(std::string_view name, const WireguardKey& value) {
    pack(name, [&](wire::Packer& to) {
      const auto size = static_cast<uint32_t>(value.size());
      to.pack_bin(size).pack_bin_body(reinterpret_cast<const char*>(value.data()), size);
    });
  }
  void operator()(std::string_view name, const std::map<std::string, std::string>& value) {
    pack(name, [&](wire::Packer& to) { to.pack(value); });
  }
  void operator()(std::string_view name, const std::vector<uint64_t>& value) {
    pack(name, [&](wire::Packer& to) { to.pack(value); });
  }
  void operator()(std::string_view name, const std::vector<std::string>& value) {
    pack(name, [&](wire::Packer& to) { to.pack(value); });
  }
  void operator()(std::string_view name, const Ipv4& value) { (*this)(name, value.value); }
  void operator()(std::string_view name, const TaskMove& value) {
    if (value.cause != MoveCause::kNone) (*this)(name, value.text());
  }
  void operator()(std::string_view name, const Mac& value) { (*this)(name, value.number()); }
  template <class T>
  requires std::is_arithmetic_v<T>
  void operator()(std::string_view name, T value) {
    pack(name, [&](wire::Packer& to) { to.pack(value); });
  }
  template <class T>
  requires std::is_enum_v<T>
  void choice(std::string_view name, T value, T) { (*this)(name, static_cast<uint8_t>(value)); }
  template <class T, class Fields>
  void list(std::string_view name, const std::vector<T>& values, Fields fields) {
    pack(name, [&](wire::Packer& to) {
      to.pack_array(static_cast<uint32_t>(values.size()));
      for (const T& value : values) nest(to, value, fields);
    });
  }
  template <class T, class Fields>
  void object(std::string_view name, const T& value, Fields fields) {
    pack(name, [&](wire::Packer& to) { nest(to, value, fields); });
  }
  [[nodiscard]] Bytes finish() {
    wire::Buffer whole;
    wire::Packer packer(whole);
    packer.pack_map(count_);
    const Bytes body = body_.take();
    whole.write(reinterpret_cast<const char*>(body.data()), body.size());
    return whole.take();
  }

 private:
  template <class Pack>
  void pack(std::string_view name, Pack&& value) {
    wire::Packer packer(body_);
    wire::pack_text(packer, name);
    value(packer);
    ++count_;
  }
  template <class T, class Fields>
  void nest(wire::Packer&, const T& value, Fields fields) {
    FieldPacker inner;
    fields(inner, value);
    const Bytes bytes = inner.finish();
    body_.write(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  }

  wire::Buffer body_;
  uint32_t count_ = 0;
};

/// A field that is missing keeps its default; one of the wrong type spoils the record.
class FieldReader {
 public:
  explicit FieldReader(const msgpack::object& from) : good_(from.type == msgpack::type::MAP) {
    if (!good_) return;
    for (const msgpack::object_kv& pair : from.via.map) {
      if (pair.key.type != msgpack::type::STR) continue;
      const msgpack::object_str& name = pair.key.via.str;
      fields_.emplace(std::string_view(name.ptr, name.size), &pair.val);
    }
  }
  template <class T>
  void operator()(std::string_view name, T& out) {
    if (const msgpack::object* value = find(name)) good_ = wire::read(*value, out) && good_;
  }
  void operator()(std::string_view name, Ipv4& out) { (*this)(name, out.value); }
  void operator()(std::string_view name, TaskMove& out) {
    std::string text;
    (*this)(name, text);
    out = TaskMove::parse(text);
  }
  void operator()(std::string_view name, Mac& out) {
    uint64_t number = out.number();
    (*this)(name, number);
    out = Mac::from_number(number);
  }
  template <class T>
  void choice(std::string_view name, T& out, T last) {
    if (const msgpack::object* value = find(name))
      good_ = wire::read_enum(*value, out, last) && good_;
  }
  template <class T, class Fields>
  void list(std::string_view name, std::vector<T>& out, Fields fields) {
    const msgpack::object* value = find(name);
    if (value == nullptr) return;
    wire::Elements elements(*value);
    while (elements.left() > 0) {
      FieldReader inner(*elements.next());
      T element;
      fields(inner, element);
      good_ = inner.good_ && good_;
      out.push_back(std::move(element));
    }
    good_ = elements.good() && good_;
  }
  template <class T, class Fields>
  void object(std::string_view name, T& out, Fields fields) {
    const msgpack::object* value = find(name);
    if (value == nullptr) return;
    FieldReader inner(*value);
    fields(inner, out);
    good_ = inner.good_ && good_;
  }
  [[nodiscard]] bool good() const { return good_; }

 private:
  const msgpack::object* find(std::string_view name) const {
    const auto at = fields_.find(name);
    return at == fields_.end() ? nullptr : at->second;
  }

  bool good_;
  std::map<std::string_view, const msgpack::object*> fields_;
};

constexpr size_t kMaxInfoKeys = 64;

// `Value` is const when packing.

constexpr auto kEngineFields = [](auto& field, auto& engine) {
  field("present", engine.present);
  field("up", engine.up);
  field("error", engine.error);
  field("version", engine.version);
  field("api_version", engine.api_version);
  field("os", engine.os);
  field("architecture", engine.architecture);
  field("labels", engine.labels);
  field("selinux", engine.selinux);
  field("unnoticed_ms", engine.unnoticed_ms);
};

constexpr auto kRouteFields = [](auto& field, auto& route) {
  field("base", route.prefix.base);
  field("bits", route.prefix.bits);
  field("device", route.device);
};

constexpr auto kLanAddressFields = [](auto& field, auto& lan) {
  field("address", lan.address);
  field("bits", lan.bits);
  field("mac", lan.mac);
};

constexpr auto kFloatingFields = [](auto& field, auto& floating) {
  field("address", floating.address);
  field("term", floating.term);
  field("other", floating.other);
};

constexpr auto kPortInUseFields = [](auto& field, auto& port) {
  field("protocol", port.protocol);
  field("port", port.port);
  field("at", port.published_at);
};

constexpr auto kUnfitFields = [](auto& field, auto& unfit) {
  field("set", unfit.set);
  field("cause", unfit.cause);
  field.choice("stage", unfit.stage, Unfit::Stage::kFenced);
  field("failed", unfit.failed);
  field("unnoticed_ms", unfit.unnoticed_ms);
  field("complete", unfit.complete);
};

constexpr auto kCapabilityFields = [](auto& field, auto& capabilities) {
  field("min_protocol", capabilities.min_protocol);
  field("max_protocol", capabilities.max_protocol);
  field("features", capabilities.features);
};

constexpr auto kGreetingFields = [](auto& field, auto& greeting) {
  field("name", greeting.name);
  kCapabilityFields(field, greeting.capabilities);
  field("in_use", greeting.in_use);
  field("clock", greeting.clock.ms);
};

constexpr auto kIntroductionFields = [](auto& field, auto& introduction) {
  field("history", introduction.history);
  field("presumed", introduction.presumed);
  field("blank", introduction.blank);
  field("knows_you", introduction.knows_you);
  field("alive_at", introduction.alive_at);
  field("copy_at", introduction.copy_at);
};

constexpr auto kInfoFields = [](auto& field, auto& info) {
  field("node", info.node);
  field("name", info.name);
  field("version", info.version);
  field("host_address", info.host_address);
  field("ready", info.ready);
  field("held_down", info.held_down);
  field("hands_over", info.hands_over);
  field("shuts_down", info.shuts_down);
  field("agent_stops", info.agent_stops);
  field("labels", info.labels);
  field("nano_cpus", info.nano_cpus);
  field("memory_bytes", info.memory_bytes);
  field("generic", info.generic);
  field("weight", info.weight);
  field("inventory_epoch", info.inventory_epoch);
  field("inventory_size", info.inventory_size);
  field("key", info.key);
  field("keys", info.keys);
  field("ring", info.ring);
  field.object("engine", info.engine, kEngineFields);
  field.list("routes", info.routes, kRouteFields);
  field("mtu", info.mtu);
  kCapabilityFields(field, info.capabilities);
  field.list("addresses", info.addresses, kLanAddressFields);
  field.list("floating", info.floating, kFloatingFields);
  field.list("ports_in_use", info.ports_in_use, kPortInUseFields);
  field.choice("ingress", info.ingress_rules, IngressRules::kWritten);
  field("silent_voter", info.silent_voter);
  field("images", info.images);
  field.list("unfit", info.unfit, kUnfitFields);
  field("policy_changes", info.policy_changes);
  field("store_fault", info.store_fault);
  field("unstored", info.unstored);
  field.list("devices", info.devices, kUnfitFields);
  field("invites", info.invites);
  field("stable", info.stable);
  field("stops_later", info.stops_later);
};

constexpr auto kSlotFields = [](auto& field, auto& slot) {
  field("service", slot.service);
  field("index", slot.index);
  field("node", slot.node);
};

constexpr auto kConfirmationFields = [](auto& field, auto& confirmation) {
  field("asker", confirmation.asker);
  field("nonce", confirmation.nonce);
};

constexpr auto kPortFields = [](auto& field, auto& port) {
  field("protocol", port.protocol);
  field("target", port.target);
  field("published", port.published);
  field("host_mode", port.host_mode);
};

constexpr auto kAttachmentFields = [](auto& field, auto& attachment) {
  field("network", attachment.network);
  field("address", attachment.address);
  field("mac", attachment.mac);
  field("aliases", attachment.aliases);
};

constexpr auto kTaskFields = [](auto& field, auto& task) {
  field("id", task.id);
  field.object("slot", task.slot, kSlotFields);
  field("service_id", task.service_id);
  field("generation", task.generation);
  field("term", task.term);
  field("node", task.node);
  field.choice("state", task.state, TaskState::kOrphaned);
  field.choice("desired", task.desired, TaskState::kOrphaned);
  field("image", task.image);
  field("message", task.message);
  field("error", task.error);
  field("container_id", task.container_id);
  field("pid", task.pid);
  field("exit_code", task.exit_code);
  field.choice("health", task.health, Health::kUnhealthy);
  field("backing_off", task.backing_off);
  field("moving", task.moving);
  field("stable", task.stable);
  field("failures", task.failures);
  field("ask", task.ask);
  field.list("confirmations", task.confirmations, kConfirmationFields);
  field("created", task.created.ms);
  field("since", task.since.ms);
  field.list("ports", task.ports, kPortFields);
  field.list("attachments", task.attachments, kAttachmentFields);
  field("generic", task.generic);
  field("warning", task.warning);
  field("failing_check", task.failing_check);
  field("exclusive_volumes", task.exclusive_volumes);
  field("anonymous_paths", task.anonymous_paths);
  field("held_since", task.held_since.ms);
  field("side", task.side);
  field("anonymous_names", task.anonymous_names);
  field("frozen", task.frozen);
  field("provisional", task.provisional);
  field("moved", task.moved);
};

constexpr auto kContainerFields = [](auto& field, auto& container) {
  field("node", container.node);
  field("id", container.id);
  field("name", container.name);
  field("hostname", container.hostname);
  field("running", container.running);
  field.list("attachments", container.attachments, kAttachmentFields);
};

constexpr auto kRefusedFields = [](auto& field, auto& refused) {
  field("node", refused.node);
  field.object("slot", refused.slot, kSlotFields);
  field("service_id", refused.service_id);
  field("generation", refused.generation);
  field("reason", refused.reason);
};

constexpr auto kStorageEntryFields = [](auto& field, auto& entry) {
  field("item", entry.item);
  field.choice("is", entry.presence, Presence::kOtherOptions);
  field("bytes", entry.bytes);
  field("at", entry.modified.ms);
  field("partial", entry.partial);
  field("share", entry.share_id);
  field("sum", entry.content);
  field("ino", entry.inode);
};

constexpr auto kStorageReportFields = [](auto& field, auto& report) {
  field("service_id", report.service_id);
  field.list("entries", report.entries, kStorageEntryFields);
};

constexpr auto kMeshLinkFields = [](auto& field, auto& link) {
  field("node", link.node);
  field("host", link.seen.host);
  field("port", link.seen.port);
};

constexpr auto kMeshRelayFields = [](auto& field, auto& relay) {
  field("node", relay.node);
  field("via", relay.via);
};

constexpr auto kMeshFields = [](auto& field, auto& mesh) {
  field("node", mesh.node);
  field("key", mesh.key);
  field("port", mesh.port);
  field("advertise", mesh.advertise);
  field("witness", mesh.witness);
  field("encrypts_all", mesh.encrypts_all);
  field("behind_nat", mesh.behind_nat);
  field("cut_off", mesh.cut_off);
  field("fault", mesh.fault);
  field("apart", mesh.apart);
  field("foreign", mesh.foreign);
  field.list("links", mesh.links, kMeshLinkFields);
  field.list("relays", mesh.relays, kMeshRelayFields);
  field.choice("stage", mesh.stage, EncryptionStage::kAlwaysClosed);
};

bool valid(const HostRoute& route) {
  return route.prefix.bits <= 32 &&
         Ipv4Prefix::around(route.prefix.base, route.prefix.bits) == route.prefix;
}

template <class T, class Fields>
Bytes encode_with(const T& value, Fields fields) {
  FieldPacker packer;
  fields(packer, value);
  return packer.finish();
}

template <class T, class Fields>
Result<T> decode_with(ByteView bytes, Fields fields, const char* what) {
  const auto broken = [&] { return fail(ErrorCode::kInvalid, std::string("not a ") + what); };
  if (bytes.size() > kMaxRecordSize) return broken();
  const auto handle = wire::parse(bytes);
  if (!handle) return broken();
  FieldReader reader(handle->get());
  T value;
  fields(reader, value);
  if (!reader.good()) return broken();
  return value;
}

}  // namespace

Bytes encode(const NodeInfo& info) {
  return encode_with(info, kInfoFields);
}
Bytes encode(const TaskRecord& task) {
  return encode_with(task, kTaskFields);
}
Bytes encode(const RefusedRecord& refused) {
  return encode_with(refused, kRefusedFields);
}
Bytes encode(const ContainerRecord& container) {
  return encode_with(container, kContainerFields);
}
Bytes encode(const StorageReport& report) {
  return encode_with(report, kStorageReportFields);
}
Result<StorageReport> decode_storage_report(ByteView bytes) {
  auto report = decode_with<StorageReport>(bytes, kStorageReportFields, "storage report");
  if (report) std::ranges::sort(report->entries, {}, &StorageReport::Entry::item);
  return report;
}
Bytes encode(const MeshRecord& record) {
  return encode_with(record, kMeshFields);
}
Result<MeshRecord> decode_mesh_record(ByteView bytes) {
  auto mesh = decode_with<MeshRecord>(bytes, kMeshFields, "WireGuard record");
  if (mesh && (std::max(mesh->advertise.size(), mesh->fault.size()) > kMaxMeshText ||
               std::max({mesh->apart.size(), mesh->foreign.size(), mesh->links.size(),
                         mesh->relays.size()}) > kMaxMeshPeers))
    return fail(ErrorCode::kInvalid, "not a WireGuard record: a text or a list is too long");
  return mesh;
}
Bytes encode(const Greeting& greeting) {
  return encode_with(greeting, kGreetingFields);
}

Bytes encode(const Greeting& greeting, const Introduction& introduction) {
  FieldPacker packer;
  kGreetingFields(packer, greeting);
  kIntroductionFields(packer, introduction);
  return packer.finish();
}

std::optional<Introduction> decode_introduction(ByteView greeting) {
  constexpr size_t kMaxAddress = 64;
  auto read = decode_with<Introduction>(greeting, kIntroductionFields, "greeting");
  if (!read || read->history.empty() || read->history.size() > kMaxKeyHistory ||
      !std::ranges::is_sorted(read->history) || read->alive_at.size() > kMaxAddress ||
      read->copy_at.size() > kMaxAddress)
    return std::nullopt;
  return std::move(*read);
}

Result<Greeting> decode_greeting(ByteView bytes) {
  constexpr size_t kMaxGreetingName = 255;
  auto greeting = decode_with<Greeting>(bytes, kGreetingFields, "greeting");
  if (greeting && (greeting->name.size() > kMaxGreetingName || !within_limits(greeting->in_use) ||
                   !within_limits(greeting->capabilities.features)))
    return fail(ErrorCode::kInvalid, "not a greeting: a name or feature list is too long");
  return greeting;
}
Result<NodeInfo> decode_node_info(ByteView bytes) {
  auto info = decode_with<NodeInfo>(bytes, kInfoFields, "node's info");
  if (info && info->keys.size() > kMaxInfoKeys)
    return fail(ErrorCode::kInvalid, "not a node's info: too many keys");
  if (info && (info->routes.size() > kMaxHostRoutes || !std::ranges::all_of(info->routes, valid)))
    return fail(ErrorCode::kInvalid, "not a node's info: bad routes");
  const auto too_long = [](const LanAddress& lan) { return lan.bits > 32; };
  if (info && (info->addresses.size() > kMaxLanAddresses || info->floating.size() > kMaxFloating ||
               std::ranges::any_of(info->addresses, too_long)))
    return fail(ErrorCode::kInvalid, "not a node's info: bad addresses");
  if (info && info->ports_in_use.size() > kMaxPortsInUse)
    return fail(ErrorCode::kInvalid, "not a node's info: too many ports in use");
  if (info && info->images.size() > kMaxImagesListed)
    return fail(ErrorCode::kInvalid, "not a node's info: too many images");
  if (info && (info->invites.size() > kMaxInvites || !std::ranges::is_sorted(info->invites)))
    return fail(ErrorCode::kInvalid, "not a node's info: bad list of invited services");
  if (info && info->unfit.size() > kMaxUnfit)
    return fail(ErrorCode::kInvalid, "not a node's info: too many services that it cannot run");
  if (info && info->generic.size() > kMaxGenericResources)
    return fail(ErrorCode::kInvalid, "not a node's info: too many generic resources");
  if (info && !within_limits(info->capabilities.features))
    return fail(ErrorCode::kInvalid, "not a node's info: bad feature list");
  return info;
}
Result<TaskRecord> decode_task(ByteView bytes) {
  auto task = decode_with<TaskRecord>(bytes, kTaskFields, "task");
  if (task && task->attachments.size() > kMaxAttachments)
    return fail(ErrorCode::kInvalid, "not a task: too many attachments");
  return task;
}
Result<RefusedRecord> decode_refused(ByteView bytes) {
  return decode_with<RefusedRecord>(bytes, kRefusedFields, "refusal");
}
Result<ContainerRecord> decode_container(ByteView bytes) {
  auto container = decode_with<ContainerRecord>(bytes, kContainerFields, "container");
  if (container && container->attachments.size() > kMaxAttachments)
    return fail(ErrorCode::kInvalid, "not a container: too many attachments");
  return container;
}

}  // namespace kith
