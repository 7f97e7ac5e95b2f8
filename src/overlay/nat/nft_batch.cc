#include "overlay/nat/nft_batch.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include <algorithm>
#include <array>

namespace kith {

Bytes big_endian(uint32_t value) {
  value = htonl(value);
  const ByteView bytes = bytes_of(value);
  return {bytes.begin(), bytes.end()};
}

Bytes big_endian16(uint16_t value) {
  value = htons(value);
  const ByteView bytes = bytes_of(value);
  return {bytes.begin(), bytes.end()};
}

Bytes host_order(uint32_t value) {
  const ByteView bytes = bytes_of(value);
  return {bytes.begin(), bytes.end()};
}

Bytes device_key(std::string_view name) {
  Bytes padded(name.begin(), name.end());
  padded.resize(kNftDeviceBytes);
  return padded;
}

std::set<Bytes> device_keys(const std::set<std::string>& names) {
  std::set<Bytes> out;
  for (const std::string& name : names) out.insert(device_key(name));
  return out;
}

NftBatch::NftBatch(uint8_t family, std::string_view table) : family_(family), table_(table) {
  bracket(NFNL_MSG_BATCH_BEGIN);
}

// --- Messages ----------------------------------------------------------------------------------

void NftBatch::bracket(uint16_t type) {
  out_.begin(type, 0, ++sequence_);
  nfgenmsg generic{};
  generic.res_id = htons(NFNL_SUBSYS_NFTABLES);
  out_.body(generic);
}

void NftBatch::message(uint16_t type, uint16_t flags) {
  last_asked_ = ++sequence_;
  asked_at_ = out_.begin(static_cast<uint16_t>(NFNL_SUBSYS_NFTABLES << 8 | type), flags, sequence_);
  nfgenmsg generic{};
  generic.nfgen_family = family_;
  out_.body(generic);
}

Bytes NftBatch::finish() {
  out_.add_flags(asked_at_, NLM_F_ACK);
  bracket(NFNL_MSG_BATCH_END);
  return out_.finish();
}

// --- Objects -----------------------------------------------------------------------------------

void NftBatch::add_table() {
  message(NFT_MSG_NEWTABLE, NLM_F_CREATE);
  text(NFTA_TABLE_NAME, table_);
}

void NftBatch::add_owned_table() {
  constexpr uint32_t kOwner = 2;  // NFT_TABLE_F_OWNER
  add_table();
  number(NFTA_TABLE_FLAGS, kOwner);
}

void NftBatch::delete_table() {
  message(NFT_MSG_DELTABLE, 0);
  text(NFTA_TABLE_NAME, table_);
}

void NftBatch::add_chain(std::string_view name) {
  message(NFT_MSG_NEWCHAIN, NLM_F_CREATE);
  text(NFTA_CHAIN_TABLE, table_);
  text(NFTA_CHAIN_NAME, name);
}

void NftBatch::add_chain(std::string_view name, const NftHook& hook) {
  add_chain(name);
  const size_t nest = open(NFTA_CHAIN_HOOK);
  number(NFTA_HOOK_HOOKNUM, hook.hook);
  number(NFTA_HOOK_PRIORITY, static_cast<uint32_t>(hook.priority));
  close(nest);
  number(NFTA_CHAIN_POLICY, NF_ACCEPT);
  text(NFTA_CHAIN_TYPE, hook.type);
}

void NftBatch::delete_chain(std::string_view name) {
  message(NFT_MSG_DELCHAIN, 0);
  text(NFTA_CHAIN_TABLE, table_);
  text(NFTA_CHAIN_NAME, name);
}

void NftBatch::flush_chain(std::string_view name) {
  message(NFT_MSG_DELRULE, 0);
  text(NFTA_RULE_TABLE, table_);
  text(NFTA_RULE_CHAIN, name);
}

void NftBatch::add_set(const NftSet& set) {
  message(NFT_MSG_NEWSET, NLM_F_CREATE);
  text(NFTA_SET_TABLE, table_);
  text(NFTA_SET_NAME, set.name);
  number(NFTA_SET_FLAGS, set.verdicts ? NFT_SET_MAP : 0);
  number(NFTA_SET_KEY_TYPE, set.key_type);
  number(NFTA_SET_KEY_LEN, set.key_bytes);
  if (set.verdicts) {
    number(NFTA_SET_DATA_TYPE, NFT_DATA_VERDICT);
    number(NFTA_SET_DATA_LEN, 0);
  }
  // Or nft lists the names as empty: NFTNL_UDATA_SET_KEYBYTEORDER, a length, and "host".
  constexpr std::array<uint8_t, 6> kKeysInHostOrder = {0, 4, 1, 0, 0, 0};
  if (set.key_type == kNftDeviceType) attribute(NFTA_SET_USERDATA, kKeysInHostOrder);
  number(NFTA_SET_ID, next_set_++);
}

void NftBatch::delete_set(std::string_view name) {
  message(NFT_MSG_DELSET, 0);
  text(NFTA_SET_TABLE, table_);
  text(NFTA_SET_NAME, name);
}

void NftBatch::change_addresses(std::string_view set, const std::set<Ipv4>& before,
                                const std::set<Ipv4>& after) {
  const auto only_in = [](const std::set<Ipv4>& these, const std::set<Ipv4>& others) {
    std::vector<Element> out;
    for (const Ipv4 address : these)
      if (!others.contains(address)) out.emplace_back(big_endian(address.value), "");
    return out;
  };
  delete_elements(set, only_in(before, after));
  add_elements(set, only_in(after, before));
}

void NftBatch::change_keys(std::string_view set, const std::set<Bytes>& before,
                           const std::set<Bytes>& after) {
  const auto only_in = [](const std::set<Bytes>& these, const std::set<Bytes>& others) {
    std::vector<Element> out;
    for (const Bytes& key : these)
      if (!others.contains(key)) out.emplace_back(key, "");
    return out;
  };
  delete_elements(set, only_in(before, after));
  add_elements(set, only_in(after, before));
}

void NftBatch::elements(uint16_t type, std::string_view set, const std::vector<Element>& elements,
                        bool with_verdicts) {
  for (size_t begin = 0; begin < elements.size(); begin += kMaxElements) {
    message(type, type == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0);
    text(NFTA_SET_ELEM_LIST_TABLE, table_);
    text(NFTA_SET_ELEM_LIST_SET, set);
    const size_t list = open(NFTA_SET_ELEM_LIST_ELEMENTS);
    const size_t end = std::min(elements.size(), begin + kMaxElements);
    for (size_t i = begin; i < end; ++i) {
      const size_t element = open(NFTA_LIST_ELEM);
      const size_t key = open(NFTA_SET_ELEM_KEY);
      attribute(NFTA_DATA_VALUE, elements[i].first);
      close(key);
      if (with_verdicts && !elements[i].second.empty()) {
        const size_t data = open(NFTA_SET_ELEM_DATA);
        verdict(NFT_GOTO, elements[i].second);
        close(data);
      }
      close(element);
    }
    close(list);
  }
}

void NftBatch::add_elements(std::string_view set, const std::vector<Element>& elements) {
  this->elements(NFT_MSG_NEWSETELEM, set, elements, true);
}

void NftBatch::delete_elements(std::string_view set, const std::vector<Element>& elements) {
  this->elements(NFT_MSG_DELSETELEM, set, elements, false);
}

}  // namespace kith
