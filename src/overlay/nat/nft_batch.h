#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/ipv4.h"
#include "overlay/netlink/netlink_bytes.h"

namespace kith {

/// Where a rule keeps a value for its next expression: one of the 16 registers of 4 bytes. Longer
/// values take the following ones too, so that neighbours are one key of a concatenation.
enum class NftRegister : uint32_t { k0 = 8, k1, k2, k3, k4 };

// Offsets in the IPv4 header.
constexpr uint32_t kIpSource = 12;
constexpr uint32_t kIpDestination = 16;

// A device's name in a key: see NftSet.
constexpr uint32_t kNftDeviceType = 41;
constexpr uint32_t kNftDeviceBytes = 16;  ///< IFNAMSIZ

/// A chain on a hook of the network stack.
struct NftHook {
  std::string_view type;  ///< filter or nat
  uint32_t hook = 0;      ///< NF_INET_*
  int32_t priority = 0;
};

/// Of a set or map. Types are those that nft prints: 7 is ipv4_addr, two of them in one key are
/// a << 6 | b (nft's datatype.h).
struct NftSet {
  std::string_view name;
  uint32_t key_type = 0;
  uint32_t key_bytes = 0;
  bool verdicts = false;  ///< maps keys to chains to go to
};

/// One transaction of nf_tables in one table, as bytes for a netlink socket: the kernel does all of
/// it or nothing (linux/netfilter/nf_tables.h). Every call appends; expressions belong to the rule
/// begun last.
class NftBatch {
 public:
  /// `family`: NFPROTO_*.
  NftBatch(uint8_t family, std::string_view table);

  // --- Objects ---------------------------------------------------------------------------------
  void add_table();
  /// The kernel removes it when the socket that sent it closes. From Linux 5.12.
  void add_owned_table();
  void delete_table();
  void add_chain(std::string_view name);
  void add_chain(std::string_view name, const NftHook& hook);
  void delete_chain(std::string_view name);
  void flush_chain(std::string_view name);
  void add_set(const NftSet& set);
  void delete_set(std::string_view name);
  /// Of a set of IPv4 addresses that holds exactly `before`.
  void change_addresses(std::string_view set, const std::set<Ipv4>& before,
                        const std::set<Ipv4>& after);
  /// The same, of any set.
  void change_keys(std::string_view set, const std::set<Bytes>& before,
                   const std::set<Bytes>& after);
  /// Keys, each with the chain to go to if the set is a map; as many as there are.
  using Element = std::pair<Bytes, std::string>;
  void add_elements(std::string_view set, const std::vector<Element>& elements);
  void delete_elements(std::string_view set, const std::vector<Element>& elements);

  // --- Rules -----------------------------------------------------------------------------------
  /// `comment` has at most 127 bytes.
  void begin_rule(std::string_view chain, std::string_view comment = {});
  /// A rule before all others of the chain.
  void begin_first_rule(std::string_view chain, std::string_view comment);
  void end_rule();
  template <class Body>
  void rule(std::string_view chain, Body body) {
    begin_rule(chain);
    body();
    end_rule();
  }
  void meta(uint32_t key, NftRegister to = NftRegister::k0);
  /// To the value in the first register.
  void set_meta(uint32_t key);
  void network_header(uint32_t offset, uint32_t bytes, NftRegister to = NftRegister::k0);
  void transport_header(uint32_t offset, uint32_t bytes, NftRegister to = NftRegister::k0);
  void link_header(uint32_t offset, uint32_t bytes, NftRegister to = NftRegister::k0);
  /// Lowers the maximum segment size of a TCP SYN to this.
  void limit_segments(uint16_t bytes);
  /// Of the packet's connection; `original`: of its first direction.
  void connection(uint32_t key, bool original = false, NftRegister to = NftRegister::k0);
  /// The rule goes on only if the destination of the connection was translated.
  void only_redirected();
  /// RTN_* of the destination.
  void destination_type(NftRegister to = NftRegister::k0);
  void mask(ByteView mask, NftRegister at = NftRegister::k0);
  /// The rule goes on only if the register is, or is not, `value`.
  void equals(ByteView value, NftRegister at = NftRegister::k0);
  void differs(ByteView value, NftRegister at = NftRegister::k0);
  /// The rule goes on only for this protocol (IPPROTO_*) and these destination ports.
  void only_ports(uint8_t protocol, uint16_t first, uint16_t last);
  /// The rule goes on only if the address at this offset of the IPv4 header is in the prefix.
  void within(const Ipv4Prefix& prefix, uint32_t offset);
  /// The same, if it is in the set.
  void address_in(std::string_view set, uint32_t offset);
  /// `side`: NFT_META_IIFNAME or _OIFNAME.
  void only_device(uint32_t side, std::string_view name);
  /// The same, for all whose names begin with `prefix`.
  void only_devices(uint32_t side, std::string_view prefix);
  /// The rule goes on only if the route to the source does not lead to the device that the packet
  /// came from. For the hook prerouting.
  void only_without_way_back();
  /// The rule goes on only for the sockets of this cgroup v2, which lies that deep.
  void only_control_group(uint64_t id, uint32_t level);
  /// The rule goes on only if that BPF socket filter gives more than zero.
  void only_chosen_by(int program);
  /// Through iptables' target, since some kernels lack the expression `queue`.
  void to_queue(uint16_t number);
  /// The rule goes on only if the set has the key that begins in the register.
  void in(std::string_view set, NftRegister at = NftRegister::k0);
  /// Goes to the chain that the map has for the key; the rule goes on if it has none.
  void verdict_of(std::string_view map, NftRegister at = NftRegister::k0);
  void jump(std::string_view chain);
  void go_to(std::string_view chain);
  /// Back to the chain that jumped here.
  void leave();
  void accept();
  void drop();
  void masquerade();
  void reject_with_reset();
  void reject_port_unreachable();
  /// Sets the mark of the connection to the first register.
  void mark_connection();
  /// Sends a copy of the packet to the neighbour whose address is in the first register.
  void duplicate();
  /// Changes the connection's destination port only.
  void redirect(uint16_t port);
  /// Hands the packet, unchanged, to the transparent socket at this port of ::1.
  void to_transparent_socket(uint16_t port);
  void load(ByteView value, NftRegister to = NftRegister::k0);
  /// Like `to_one_of`, for `count` ports from `first` that go to as many from `target`.
  void to_one_of_shifted(std::string_view chain, const std::vector<Ipv4>& addresses, uint16_t first,
                         uint16_t count, uint16_t target);
  /// Sends the connection to one of `addresses`, drawn at random; at `port` if not zero.
  void to_one_of(std::string_view chain, const std::vector<Ipv4>& addresses, uint16_t port);

  /// The whole transaction; the last message asks to be acknowledged, under `last_sequence()`.
  [[nodiscard]] Bytes finish();
  [[nodiscard]] uint32_t last_sequence() const { return last_asked_; }

  static constexpr size_t kMaxElements = 1'000;  ///< in one message: an attribute holds 64 KiB

 private:
  void message(uint16_t type, uint16_t flags);
  void bracket(uint16_t type);
  void new_rule(uint16_t flags, std::string_view chain, std::string_view comment);
  void attribute(uint16_t type, ByteView value) { out_.attribute(type, value); }
  void text(uint16_t type, std::string_view value) { out_.text(type, value); }
  void number(uint16_t type, uint32_t value) { out_.be32(type, value); }
  [[nodiscard]] size_t open(uint16_t type) { return out_.open(type); }
  void close(size_t nest) { out_.close(nest); }
  [[nodiscard]] std::pair<size_t, size_t> open_expression(std::string_view name);
  void close_expression(std::pair<size_t, size_t> nests);
  void elements(uint16_t type, std::string_view set, const std::vector<Element>& elements,
                bool with_verdicts);
  void compare(uint32_t operation, ByteView value, NftRegister at);
  void payload(uint32_t base, uint32_t offset, uint32_t bytes, NftRegister to);
  void verdict(int32_t code, std::string_view chain);
  void immediate(int32_t code, std::string_view chain);
  uint32_t add_backends(const std::vector<Ipv4>& addresses);
  void draw(uint32_t map, size_t count);
  using Pairs = std::vector<std::pair<Bytes, Bytes>>;
  uint32_t add_anonymous_map(const Pairs& pairs, uint32_t key_type, uint32_t data_type);
  void look_up(uint32_t map, NftRegister at);
  void destination(uint16_t port);
  void translate(bool with_port);

  uint8_t family_;
  std::string table_;
  NetlinkBytes out_;
  size_t asked_at_ = 0;  ///< the last message that asks for something
  uint32_t sequence_ = 0;
  uint32_t last_asked_ = 0;
  uint32_t next_set_ = 1;
  size_t rule_ = 0;  ///< the expressions of the rule begun last
};

/// The bytes of a number as registers and keys hold it: big-endian.
[[nodiscard]] Bytes big_endian(uint32_t value);
[[nodiscard]] Bytes big_endian16(uint16_t value);
/// As the host holds it: marks, states, types.
[[nodiscard]] Bytes host_order(uint32_t value);
/// A device's name as registers and keys hold it.
[[nodiscard]] Bytes device_key(std::string_view name);
[[nodiscard]] std::set<Bytes> device_keys(const std::set<std::string>& names);

}  // namespace kith
