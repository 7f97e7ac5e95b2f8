// The short way of TCP between containers of two hosts: past the bridge, and so past the host's
// firewall, which every bridged frame has to pass. Three programs for tc: one where a container's
// frames come in, two at a network's tunnel.
//
// The firewall decides about each connection: SYNs go the long way. What leaves by the tunnel after
// that is a connection that was allowed, and shows where a service's address was translated to.
// What follows goes by that. Whatever is not known here goes the long way, as if there were no
// other.
//
// UDP has no SYN. A datagram that the firewall lets leave opens the short way, in both directions,
// for a second. So the firewall and conntrack still see every flow that lasts.

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>

#include "shortcut_map.h"

#define ENTRY(name) __attribute__((section("tc/" #name), used)) int name
#define INLINE static inline __attribute__((always_inline))
#define BIG_ENDIAN_16(value) __builtin_bswap16(value)

// Maps: the agent puts in what it has by these names.
extern char connections;  // shortcut_key: shortcut_value
extern char devices;      // index of a device that is there: the same
extern char flows;        // shortcut_key: shortcut_flow
extern char in_hand;      // 0: the SYN that this processor is at

// What the kernel has for such programs, bpf-helpers(7).
#ifdef __clang__
#define HELPER(result, name, number, ...) \
  static result (*const name)(__VA_ARGS__) = (void*)BPF_FUNC_##number
#else
#define HELPER(result, name, number, ...) \
  extern result name(__VA_ARGS__) __attribute__((kernel_helper(BPF_FUNC_##number)))
#endif
HELPER(void*, lookup, map_lookup_elem, void* map, const void* key);
HELPER(long, update, map_update_elem, void* map, const void* key, const void* value, __u64 flags);
HELPER(long, erase, map_delete_elem, void* map, const void* key);
HELPER(__u64, now, ktime_get_ns, void);
HELPER(__u32, random, get_prandom_u32, void);
HELPER(long, store, skb_store_bytes, struct __sk_buff* skb, __u32 offset, const void* from,
       __u32 size, __u64 flags);
HELPER(long, ip_sum, l3_csum_replace, struct __sk_buff* skb, __u32 offset, __u64 from, __u64 to,
       __u64 size);
HELPER(long, tcp_sum, l4_csum_replace, struct __sk_buff* skb, __u32 offset, __u64 from, __u64 to,
       __u64 flags);
HELPER(long, pull, skb_pull_data, struct __sk_buff* skb, __u32 size);
HELPER(long, change_type, skb_change_type, struct __sk_buff* skb, __u32 type);
HELPER(long, redirect, redirect, __u32 device, __u64 flags);
HELPER(long, redirect_peer, redirect_peer, __u32 device, __u64 flags);

#define LONG_WAY TC_ACT_UNSPEC
#define IP_AT(field) (ETH_HLEN + __builtin_offsetof(struct iphdr, field))
#define IP_END (ETH_HLEN + sizeof(struct iphdr))
#define TCP_AT(field) (IP_END + __builtin_offsetof(struct tcphdr, field))
#define TCP_END (IP_END + sizeof(struct tcphdr))

// linux/icmp.h wants a C library.
struct icmp {
  __u8 type;
  __u8 code;
  __be16 checksum;
  __be32 rest;
};
#define ICMP_UNREACHABLE 3

struct headers {
  const struct ethhdr* ethernet;
  const struct iphdr* ip;
  const struct tcphdr* tcp;
};

// Whether it has so many bytes, and they can be read.
INLINE int reach(struct __sk_buff* skb, unsigned long size) {
  if (skb->len < size) return 0;
  if ((void*)(long)skb->data + size > (void*)(long)skb->data_end) pull(skb, size);
  return 1;
}

// In one piece, without options.
INLINE int is_plain(const struct iphdr* ip, __u8 protocol) {
  return ip->version == 4 && ip->ihl == 5 && ip->protocol == protocol &&
         !(ip->frag_off & BIG_ENDIAN_16(0x3fff));
}

// 0: not TCP, or not plain.
INLINE int read_headers(struct __sk_buff* skb, struct headers* at) {
  if (!reach(skb, TCP_END)) return 0;
  const void* data = (void*)(long)skb->data;
  if (data + TCP_END > (void*)(long)skb->data_end) return 0;
  at->ethernet = data;
  at->ip = data + ETH_HLEN;
  at->tcp = data + IP_END;
  return is_plain(at->ip, IPPROTO_TCP);
}

INLINE struct shortcut_key sent(const struct headers* at) {
  return (struct shortcut_key){at->ip->saddr, at->ip->daddr, at->tcp->source, at->tcp->dest,
                               SHORTCUT_OUT};
}

INLINE struct shortcut_key received(const struct headers* at) {
  return (struct shortcut_key){at->ip->daddr, at->ip->saddr, at->tcp->dest, at->tcp->source,
                               SHORTCUT_IN};
}

INLINE int is_there(__u32 device) {
  return lookup(&devices, &device) != 0;
}

INLINE void note(struct shortcut_value* way, const struct headers* at) {
  const __u64 time = now();
  const __u32 flags = (way->flags & ~SHORTCUT_RST) | SHORTCUT_ANSWERED |
                      (at->tcp->fin ? SHORTCUT_FIN : 0) | (at->tcp->rst ? SHORTCUT_RST : 0);
  if (way->flags != flags) way->flags = flags;
  if (time - way->seen > 1000000000) way->seen = time;
}

INLINE void set_address(struct __sk_buff* skb, __u32 offset, __u32 from, __u32 to) {
  tcp_sum(skb, TCP_AT(check), from, to, BPF_F_PSEUDO_HDR | sizeof to);
  ip_sum(skb, IP_AT(check), from, to, sizeof to);
  store(skb, offset, &to, sizeof to, 0);
}

INLINE void set_port(struct __sk_buff* skb, __u32 offset, __u16 from, __u16 to) {
  tcp_sum(skb, TCP_AT(check), from, to, sizeof to);
  store(skb, offset, &to, sizeof to, 0);
}

// A container uses its port again: what was there before is over.
INLINE void begin(struct __sk_buff* skb, const struct headers* at) {
  struct shortcut_syn syn = {sent(at), at->tcp->seq, skb->ifindex};
  const __u32 first = 0;
  const struct shortcut_value* out = lookup(&connections, &syn.sent);
  if (out) {
    if (out->container != skb->ifindex && is_there(out->container)) return;  // another's address
    const struct shortcut_key in = {syn.sent.own, out->peer, out->own_port, syn.sent.peer_port,
                                    SHORTCUT_IN};
    erase(&connections, &in);
    erase(&connections, &syn.sent);
  }
  update(&in_hand, &first, &syn, BPF_ANY);
}

#define UDP_END (IP_END + 8)
#define FLOW_NS 1000000000

// Only the ports of `at->tcp` can be read. 0: not UDP, or not plain.
INLINE int read_datagram(struct __sk_buff* skb, struct headers* at) {
  if (!reach(skb, UDP_END)) return 0;
  const void* data = (void*)(long)skb->data;
  if (data + UDP_END > (void*)(long)skb->data_end) return 0;
  at->ethernet = data;
  at->ip = data + ETH_HLEN;
  at->tcp = data + IP_END;
  return at->ethernet->h_proto == BIG_ENDIAN_16(ETH_P_IP) && is_plain(at->ip, IPPROTO_UDP);
}

INLINE int datagram_from_container(struct __sk_buff* skb) {
  struct headers at;
  if (!read_datagram(skb, &at)) return LONG_WAY;
  struct shortcut_syn first = {sent(&at), at.ip->id, skb->ifindex};
  first.sent.way = SHORTCUT_UDP;
  const struct shortcut_flow* flow = lookup(&flows, &first.sent);
  if (flow && flow->container == skb->ifindex && now() - flow->allowed < FLOW_NS)
    return redirect(flow->tunnel, 0);
  const __u32 only = 0;
  update(&in_hand, &only, &first, BPF_ANY);
  return LONG_WAY;
}

#define DONT_FRAGMENT BIG_ENDIAN_16(0x4000)
#define ALWAYS_FITS 576

// A network from before the encryption is larger than WireGuard's tunnels. Instead of dropping a
// datagram with an ICMP error, the kernel then sends it in fragments. Recent kernels do not let
// nftables change this field.
INLINE void let_fragment(struct __sk_buff* skb) {
  struct headers at;
  const __u16 none = 0;
  if (skb->len <= ALWAYS_FITS || !read_datagram(skb, &at) || at.ip->frag_off != DONT_FRAGMENT)
    return;
  ip_sum(skb, IP_AT(check), DONT_FRAGMENT, none, sizeof none);
  store(skb, IP_AT(frag_off), &none, sizeof none, 0);
}

// At the tunnel of a network that has no short way.
ENTRY(long_way)(struct __sk_buff* skb) {
  let_fragment(skb);
  return LONG_WAY;
}

INLINE int datagram_to_tunnel(struct __sk_buff* skb) {
  struct headers at;
  let_fragment(skb);
  if (!read_datagram(skb, &at) || (at.ethernet->h_dest[0] & 1)) return LONG_WAY;
  const __u32 only = 0;
  struct shortcut_syn* first = lookup(&in_hand, &only);
  if (!first || first->sent.way != SHORTCUT_UDP || first->sequence != at.ip->id ||
      first->sent.own != at.ip->saddr || first->sent.peer != at.ip->daddr ||
      first->sent.own_port != at.tcp->source || first->sent.peer_port != at.tcp->dest)
    return LONG_WAY;
  const struct shortcut_key key = first->sent;
  const struct shortcut_flow flow = {first->container, skb->ifindex, now()};
  first->sent.way = SHORTCUT_OUT;  // datagrams on the short way pass here too
  update(&flows, &key, &flow, BPF_ANY);
  return LONG_WAY;
}

ENTRY(from_container)(struct __sk_buff* skb) {
  struct headers at;
  if (!read_headers(skb, &at)) return datagram_from_container(skb);
  if (at.tcp->syn) {
    begin(skb, &at);
    return LONG_WAY;
  }
  const struct shortcut_key key = sent(&at);
  struct shortcut_value* out = lookup(&connections, &key);
  if (!out || out->container != skb->ifindex || !is_there(out->tunnel)) return LONG_WAY;
  note(out, &at);
  const __u32 tunnel = out->tunnel;
  if (out->peer != key.peer) {
    store(skb, __builtin_offsetof(struct ethhdr, h_dest), out->mac, sizeof out->mac, 0);
    set_address(skb, IP_AT(daddr), key.peer, out->peer);
  }
  if (out->own_port != key.own_port) set_port(skb, TCP_AT(source), key.own_port, out->own_port);
  return redirect(tunnel, 0);
}

// The firewall knows connections by their ends beyond the tunnel too, but forgets these here. So
// one whose ends another has already gets another port.
INLINE int is_taken(struct shortcut_key* in) {
  if (!lookup(&connections, in)) return 0;
  in->own_port = BIG_ENDIAN_16(0x8000 | (random() & 0x7fff));
  return 1;
}

// Not a loop: Linux 6.1 takes it for an endless one.
INLINE int free_port(struct shortcut_key* in) {
  return !is_taken(in) || !is_taken(in) || !is_taken(in) || !is_taken(in);
}

ENTRY(to_tunnel)(struct __sk_buff* skb) {
  struct headers at;
  if (!read_headers(skb, &at)) return datagram_to_tunnel(skb);
  if (!at.tcp->syn) return LONG_WAY;
  const __u32 first = 0;
  const struct shortcut_syn* syn = lookup(&in_hand, &first);
  if (!syn || syn->sequence != at.tcp->seq || syn->sent.own != at.ip->saddr ||
      syn->sent.own_port != at.tcp->source || syn->sent.peer_port != at.tcp->dest ||
      (at.tcp->ack && syn->sent.peer != at.ip->daddr))
    return LONG_WAY;
  struct shortcut_key out = syn->sent;
  struct shortcut_key in = {out.own, at.ip->daddr, out.own_port, out.peer_port, SHORTCUT_IN};
  if (!free_port(&in)) return TC_ACT_SHOT;
  struct shortcut_value value = {.peer = out.peer,
                                 .own_port = out.own_port,
                                 .container = syn->container,
                                 .tunnel = skb->ifindex,
                                 .seen = now()};
  if (update(&connections, &in, &value, BPF_ANY))
    return in.own_port == out.own_port ? LONG_WAY : TC_ACT_SHOT;
  value.peer = in.peer;
  value.own_port = in.own_port;
  __builtin_memcpy(value.mac, at.ethernet->h_dest, sizeof value.mac);
  if (update(&connections, &out, &value, BPF_ANY)) {
    erase(&connections, &in);
    return in.own_port == out.own_port ? LONG_WAY : TC_ACT_SHOT;
  }
  if (in.own_port != out.own_port) set_port(skb, TCP_AT(source), out.own_port, in.own_port);
  return LONG_WAY;
}

// That a packet was too large, say: where it went is known to nobody else either.
INLINE int error_from_tunnel(struct __sk_buff* skb) {
  const unsigned long inner_at = IP_END + sizeof(struct icmp);
  const unsigned long size = inner_at + sizeof(struct iphdr) + 2 * sizeof(__be16);
  if (!reach(skb, size)) return LONG_WAY;
  const void* data = (void*)(long)skb->data;
  if (data + size > (void*)(long)skb->data_end) return LONG_WAY;
  const struct iphdr* ip = data + ETH_HLEN;
  const struct icmp* icmp = data + IP_END;
  const struct iphdr* inner = data + inner_at;
  const __be16* ports = (void*)(inner + 1);
  if (!is_plain(ip, IPPROTO_ICMP) || icmp->type != ICMP_UNREACHABLE ||
      !is_plain(inner, IPPROTO_TCP))
    return LONG_WAY;
  const struct shortcut_key key = {inner->saddr, inner->daddr, ports[0], ports[1], SHORTCUT_IN};
  const struct shortcut_value* in = lookup(&connections, &key);
  if (!in || in->tunnel != skb->ifindex || !is_there(in->container)) return LONG_WAY;
  const __u32 container = in->container;
  const __u32 peer = in->peer;
  const __u16 own_port = in->own_port;
  if (peer != key.peer) {  // the sum of ICMP, over both, stays the same
    ip_sum(skb, inner_at + __builtin_offsetof(struct iphdr, check), key.peer, peer, sizeof peer);
    store(skb, inner_at + __builtin_offsetof(struct iphdr, daddr), &peer, sizeof peer, 0);
  }
  if (own_port != key.own_port) {
    tcp_sum(skb, IP_END + __builtin_offsetof(struct icmp, checksum), key.own_port, own_port,
            sizeof own_port);
    store(skb, inner_at + sizeof *inner, &own_port, sizeof own_port, 0);
  }
  change_type(skb, PACKET_HOST);
  return redirect_peer(container, 0);
}

INLINE int datagram_from_tunnel(struct __sk_buff* skb) {
  struct headers at;
  if (!read_datagram(skb, &at)) return error_from_tunnel(skb);
  struct shortcut_key key = received(&at);
  key.way = SHORTCUT_UDP;
  const struct shortcut_flow* flow = lookup(&flows, &key);
  if (!flow || flow->tunnel != skb->ifindex || now() - flow->allowed >= FLOW_NS) return LONG_WAY;
  const __u32 container = flow->container;
  change_type(skb, PACKET_HOST);
  return redirect_peer(container, 0);
}

ENTRY(from_tunnel)(struct __sk_buff* skb) {
  struct headers at;
  if (!read_headers(skb, &at)) return datagram_from_tunnel(skb);
  if (at.tcp->syn && !at.tcp->ack) return LONG_WAY;
  const struct shortcut_key key = received(&at);
  struct shortcut_value* in = lookup(&connections, &key);
  if (!in || in->tunnel != skb->ifindex || !is_there(in->container)) return LONG_WAY;
  // Refused: the firewall, which still waits for an answer, has to know.
  if (at.tcp->rst && !(in->flags & SHORTCUT_ANSWERED) && in->own_port == key.own_port)
    return LONG_WAY;
  note(in, &at);
  const __u32 container = in->container;
  if (in->peer != key.peer) set_address(skb, IP_AT(saddr), key.peer, in->peer);
  if (in->own_port != key.own_port) set_port(skb, TCP_AT(dest), key.own_port, in->own_port);
  change_type(skb, PACKET_HOST);
  return redirect_peer(container, 0);
}
