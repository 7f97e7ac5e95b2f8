#pragma once

// What the programs of output_program.c, the copier and the agent share. Times are nanoseconds of
// CLOCK_BOOTTIME.

#include <linux/types.h>

/* One order. It is *marked* while `commits` is above `covered`. */
struct output_slot {
  __u64 commits;       /* the kernel counts them */
  __u64 covered;       /* the standbys have this many; the copier's */
  __u64 holds_until;   /* no packet waits after this; the agent's */
  __u64 waiting_since; /* the oldest packet in a queue; 0: there is none */
  __u64 unused[4];
};

/* Of one rule. */
struct output_edge {
  __u32 slot;
  __u32 own_loopback;
};

/* An IPv4 address is mapped into IPv6. */
struct output_address {
  __u32 words[4];
};

/* What a TCP connection has sent since it last received data. */
struct output_stream {
  __u32 acknowledged;
  __u32 first_sequence;
  __u32 is_stream;
};

/* SQLite's write lock: this byte of the file -shm. */
enum output_lock { OUTPUT_SQLITE_LOCK = 120 };

/* The fields of the tracepoint posix_lock_inode lie elsewhere in each kernel. The loader puts their
 * offsets in place of these. */
enum output_lock_field {
  OUTPUT_LOCK_START = 1000,
  OUTPUT_LOCK_END = 1008,
  OUTPUT_LOCK_TYPE = 1016,
};
