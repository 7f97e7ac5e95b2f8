# HTTPS for every project of the cluster. The standby has Caddy's certificates, so a failover needs no certificate authority.
# Put your names in conf/Caddyfile, then run `kith protect --address ADDRESS` in this folder. See docs/guides/https.md.
name: https
services:
  caddy:
    image: caddy:2
    ports: ["80:80", "443:443", "443:443/udp"]
    volumes:
      - ./conf:/etc/caddy:ro
      - data:/data
    networks: [proxy]
    restart: always
networks:
  proxy: {name: proxy}
volumes:
  data:
