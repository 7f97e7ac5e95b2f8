#pragma once

// What the programs of shortcut_program.c and the agent share. It outlives agents: whoever changes
// it gives SHORTCUT_MAP another name, and connections that go the short way then end.

#include <linux/types.h>

#define SHORTCUT_MAP "kith_short_1"

enum shortcut_way {
  SHORTCUT_OUT, /* what the container sends, as it sends it */
  SHORTCUT_IN,  /* what comes for it by the tunnel */
};

/* One direction of a TCP connection of a container here. Addresses and ports as on the wire. */
struct shortcut_key {
  __u32 own;
  __u32 peer;
  __u16 own_port;
  __u16 peer_port;
  __u32 way;
};

enum shortcut_flags {
  SHORTCUT_FIN = 1,
  SHORTCUT_RST = 2,
  SHORTCUT_ANSWERED = 4,
};

struct shortcut_value {
  __u32 peer;      /* what stands there beyond, or for the container */
  __u16 own_port;  /* the same */
  __u8 mac[6];     /* of the peer */
  __u32 container; /* devices on this host */
  __u32 tunnel;
  __u32 flags;
  __u32 unused;
  __u64 seen; /* ns of the monotonic clock */
};

/* In `in_hand` and `flows`: a UDP flow. */
#define SHORTCUT_UDP 2

/* A UDP flow of which the firewall has let a datagram leave, untranslated. */
struct shortcut_flow {
  __u32 container;
  __u32 tunnel;
  __u64 allowed; /* when; ns of the monotonic clock */
};

/* One that the firewall has just been asked about. */
struct shortcut_syn {
  struct shortcut_key sent;
  __u32 sequence;
  __u32 container;
};
