# A VPN server, which creates a network interface and forwards packets.
services:
  wireguard:
    image: ${WIREGUARD_IMAGE:-lscr.io/linuxserver/wireguard:1.0.20210914}
    cap_add: [NET_ADMIN, SYS_MODULE]
    devices: ["${TUN:-/dev/net/tun}:/dev/net/tun"]
    sysctls:
      net.ipv4.conf.all.src_valid_mark: 1
      net.ipv4.ip_forward: 1
    environment: [PUID=1000, PGID=1000, PEERS=3]
    volumes:
      - ${DATA:-/srv}/wireguard:/config
      - ${ROOT:-}/lib/modules:/lib/modules:ro
    ports:
      - {target: 51820, published: 51820, protocol: udp, mode: host}
    restart: unless-stopped
