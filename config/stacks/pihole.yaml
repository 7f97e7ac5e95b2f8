# A DNS server with two replicas on different hosts.
services:
  pihole:
    image: ${PIHOLE_IMAGE:-pihole/pihole:2024.07.0}
    environment:
      TZ: ${TZ:-Etc/UTC}
      WEBPASSWORD_FILE: /run/secrets/web
    secrets:
      - {source: web, mode: 0444}
    cap_add: [NET_ADMIN]
    dns: [127.0.0.1, 1.1.1.1]
    ports:
      # Ingress ports, which answer on every host.
      - 53:53/tcp
      - 53:53/udp
      - {target: 80, published: 8084, mode: host}
    volumes: ["etc:/etc/pihole", "dnsmasq:/etc/dnsmasq.d"]
    deploy:
      replicas: 2
      placement: {max_replicas_per_node: 1}
secrets:
  web: {file: "${PASSWORD_FILE:-./password.txt}"}
volumes:
  etc:
  dnsmasq:
