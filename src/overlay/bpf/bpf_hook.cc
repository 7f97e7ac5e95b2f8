#include "overlay/bpf/bpf_hook.h"

#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include <arpa/inet.h>

#include <cerrno>
#include <optional>

#include "overlay/vxlan/kernel_entries.h"

namespace kith {
namespace {

constexpr std::string_view kOurs = "kith_";  // what the programs' names begin with
constexpr uint32_t kPriority = 7119;  // so that whoever has filters of their own finds room before

// BPF_TCX_INGRESS and BPF_TCX_EGRESS of enum bpf_attach_type, which older headers lack.
constexpr uint32_t kTcxIn = 46;
constexpr uint32_t kTcxOut = 47;

uint32_t list_of(BpfSide side) {
  return side == BpfSide::kIn ? kTcxIn : kTcxOut;
}

/// Of the kernel's own list; without a value, this kernel has none.
std::optional<BpfObject> listed(int device, BpfSide side) {
  const auto ids = BpfObject::attached(device, list_of(side));
  if (!ids) return std::nullopt;
  for (const uint32_t id : *ids)
    if (BpfObject program = BpfObject::program(id); program.program_name().starts_with(kOurs))
      return program;
  return BpfObject::none();
}

}  // namespace

NetlinkBytes BpfHook::filter(uint16_t type, uint16_t flags) const {
  tcmsg message{};
  message.tcm_ifindex = device_;
  message.tcm_parent =
      TC_H_MAKE(TC_H_CLSACT, side_ == BpfSide::kIn ? TC_H_MIN_INGRESS : TC_H_MIN_EGRESS);
  if (type != RTM_GETTFILTER) {
    message.tcm_handle = 1;
    message.tcm_info = TC_H_MAKE(kPriority << 16, htons(ETH_P_IP));
  }
  NetlinkBytes out(type, flags);
  out.body(message);
  if (type != RTM_GETTFILTER) out.text(TCA_KIND, "bpf");
  return out;
}

uint32_t BpfHook::program_id() const {
  if (const auto program = listed(device_, side_)) return program->program_id();
  uint32_t id = 0;
  (void)socket_.dump(filter(RTM_GETTFILTER, 0), [&](const nlmsghdr&, ByteView bytes) {
    (void)head_of<tcmsg>(bytes);
    const ByteView options = find_attribute(bytes, TCA_OPTIONS);
    if (!text_of(find_attribute(options, TCA_BPF_NAME)).starts_with(kOurs)) return;
    id = u32_of(find_attribute(options, TCA_BPF_ID));
  });
  return id;
}

int BpfHook::attach(const BpfObject& program) const {
  if (const auto there = listed(device_, side_))
    return program.attach_to(device_, list_of(side_), *there);
  tcmsg message{};
  message.tcm_ifindex = device_;
  message.tcm_parent = TC_H_CLSACT;
  message.tcm_handle = TC_H_MAKE(TC_H_CLSACT, 0);
  NetlinkBytes queue(RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL);
  queue.body(message).text(TCA_KIND, "clsact");
  if (const int error = socket_.ask(std::move(queue)); error != 0 && error != EEXIST) return error;
  NetlinkBytes request = filter(RTM_NEWTFILTER, kReplace);
  const size_t options = request.open(TCA_OPTIONS);
  request.u32(TCA_BPF_FD, static_cast<uint32_t>(program.fd()))
      .text(TCA_BPF_NAME, program.program_name())
      .u32(TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
  request.close(options);
  return socket_.ask(std::move(request));
}

int BpfHook::detach() const {
  if (const auto program = listed(device_, side_)) {
    if (program->fd() >= 0) return program->detach_from(device_, list_of(side_));
    const auto ids = BpfObject::attached(device_, list_of(side_));
    return ids && !ids->empty() && !BpfObject::may_find() ? EPERM : 0;
  }
  if (program_id() == 0) return 0;
  return socket_.ask(filter(RTM_DELTFILTER, 0));
}

}  // namespace kith
