// The kernel's share of output commit: docs/design/commits.md. Three programs on tracepoints count
// each part's commits, and a filter chooses the packets that have to wait for them.

#include <linux/bpf.h>
#include <linux/in.h>

#include "output_map.h"

#define ENTRY(name) __attribute__((section("output/" #name), used)) int name
#define INLINE static inline __attribute__((always_inline))
#define FIELD(type, record, offset) (*(const volatile type*)((const char*)(record) + (offset)))

// Maps: the copier puts in what it has by these names.
extern char slots;    // number: output_slot
extern char groups;   // ID of a container's cgroup: the number of its slot
extern char lockers;  // a thread whose lock `mark_unlock` has seen: nothing
extern char edge;     // 0: output_edge
extern char inside;   // output_address: nothing
extern char streams;  // cookie of a socket: output_stream

// bpf-helpers(7)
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
HELPER(__u64, now, ktime_get_boot_ns, void);
HELPER(__u64, thread, get_current_pid_tgid, void);
HELPER(__u64, group_at, get_current_ancestor_cgroup_id, int level);
HELPER(__u64, cookie_of, get_socket_cookie, struct __sk_buff* skb);
HELPER(long, load, skb_load_bytes, const struct __sk_buff* skb, __u32 offset, void* to, __u32 size);

#define DEEPEST_GROUP 16
#define UNLOCK 2  // F_UNLCK
#define STREAM_BYTES (256 * 1024)
#define TCP_FIN_OR_RST 0x05
#define ICMP_V6 58
#define PASS 0
#define WAIT 1

// Of the container in which this thread runs.
INLINE struct output_slot* own_slot(void) {
  const __u32* number = 0;
  for (long level = 0; level <= DEEPEST_GROUP; ++level) {
    const __u64 group = group_at((int)level);
    if (group == 0) break;
    const __u32* found = lookup(&groups, &group);
    if (found) number = found;
  }
  return number ? lookup(&slots, number) : 0;
}

INLINE void mark(struct output_slot* slot) {
  __sync_fetch_and_add(&slot->commits, 1);
}

ENTRY(mark_sync)(void* unused) {
  (void)unused;
  struct output_slot* slot = own_slot();
  if (slot) mark(slot);
  return 0;
}

// SQLite ends a transaction in WAL mode by giving up its write lock, and need not sync.
ENTRY(mark_unlock)(void* record) {
  struct output_slot* slot = own_slot();
  if (!slot) return 1;
  if (FIELD(__u64, record, OUTPUT_LOCK_START) == OUTPUT_SQLITE_LOCK &&
      FIELD(__u64, record, OUTPUT_LOCK_END) == OUTPUT_SQLITE_LOCK &&
      FIELD(__u8, record, OUTPUT_LOCK_TYPE) == UNLOCK)
    mark(slot);
  const __u64 key = thread();
  const __u32 nothing = 0;
  update(&lockers, &key, &nothing, BPF_ANY);
  return 1;  // other tracers get the event too
}

// The kernel skips the program above while another of its kind is interrupted on that processor.
// This one runs after it, and takes each lock that it has missed for a commit.
ENTRY(mark_missed_lock)(void* unused) {
  (void)unused;
  struct output_slot* slot = own_slot();
  const __u64 key = thread();
  if (slot && erase(&lockers, &key) != 0) mark(slot);
  return 0;
}

INLINE __u32 number_at(const __u8* bytes) {
  return (__u32)bytes[0] << 24 | (__u32)bytes[1] << 16 | (__u32)bytes[2] << 8 | bytes[3];
}

// A download would crawl beside a job that commits all the time.
INLINE int is_stream(struct __sk_buff* skb, __u32 sequence, __u32 acknowledged) {
  const __u64 cookie = cookie_of(skb);
  if (cookie == 0) return 0;
  struct output_stream* known = lookup(&streams, &cookie);
  if (!known || known->acknowledged != acknowledged) {
    const struct output_stream begun = {acknowledged, sequence, 0};
    update(&streams, &cookie, &begun, BPF_ANY);
    return 0;
  }
  // A repeated segment lies before the first.
  const __u32 sent = sequence - known->first_sequence;
  if (sent >= STREAM_BYTES && sent >> 31 == 0) known->is_stream = 1;
  return known->is_stream != 0;
}

INLINE int tcp_verdict(struct __sk_buff* skb, __u32 at) {
  __u8 tcp[16] __attribute__((aligned(8)));
  if (load(skb, at, tcp, sizeof tcp) != 0 || (tcp[13] & TCP_FIN_OR_RST) != 0) return WAIT;
  if (skb->len == at + (tcp[12] >> 4) * 4U) return PASS;
  return is_stream(skb, number_at(tcp + 4), number_at(tcp + 8)) ? PASS : WAIT;
}

INLINE int verdict(struct __sk_buff* skb, const struct output_edge* own) {
  __u8 ip[16] __attribute__((aligned(8)));
  struct output_address to = {{0, 0, 0xffff0000, 0}};
  if (load(skb, 0, ip, sizeof ip) != 0) return WAIT;
  __u32 protocol = ip[6];
  __u32 header = 40;
  int loopback = 0;
  if (ip[0] >> 4 == 4) {
    load(skb, 16, &to.words[3], 4);
    protocol = ip[9];
    header = (ip[0] & 0x0f) * 4U;
    loopback = (to.words[3] & 0xff) == 127;
  } else {
    load(skb, 24, &to, sizeof to);
    loopback = (to.words[0] | to.words[1] | to.words[2]) == 0 && to.words[3] == 1 << 24;
  }
  if (loopback ? own->own_loopback != 0 : lookup(&inside, &to) != 0) return PASS;
  if (protocol == IPPROTO_ICMP || protocol == IPPROTO_IGMP || protocol == ICMP_V6) return PASS;
  return protocol == IPPROTO_TCP ? tcp_verdict(skb, header) : WAIT;
}

// For xt_bpf on the hook output. The packet begins with its IP header.
ENTRY(choose_packet)(struct __sk_buff* skb) {
  const __u32 first = 0;
  const struct output_edge* own = lookup(&edge, &first);
  if (!own) return PASS;
  const __u32 number = own->slot;
  struct output_slot* slot = lookup(&slots, &number);
  if (!slot || slot->commits <= slot->covered) return PASS;
  const __u64 time = now();
  if (time >= slot->holds_until || verdict(skb, own) == PASS) return PASS;
  if (slot->waiting_since == 0) slot->waiting_since = time;
  return WAIT;
}
