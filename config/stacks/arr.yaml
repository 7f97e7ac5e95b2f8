# Services that share settings and a volume on a file server.
x-common: &common
  environment: &env {PUID: 1000, PGID: 1000, TZ: "${TZ:-Etc/UTC}", UMASK: "002"}
  restart: unless-stopped
  logging: &logging
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
services:
  sonarr:
    <<: *common
    image: ${SONARR_IMAGE:-lscr.io/linuxserver/sonarr:4.0.9}
    volumes: ["${DATA:-/srv}/sonarr:/config", "share:/data"]
    ports: [{target: 8989, published: 8989, mode: host}]
  radarr:
    <<: *common
    image: ${RADARR_IMAGE:-lscr.io/linuxserver/radarr:5.9.1}
    volumes: ["${DATA:-/srv}/radarr:/config", "share:/data"]
    ports: [{target: 7878, published: 7878, mode: host}]
  qbittorrent:
    <<: *common
    image: ${QBITTORRENT_IMAGE:-lscr.io/linuxserver/qbittorrent:4.6.6}
    environment: {<<: *env, WEBUI_PORT: 8086}
    volumes: ["${DATA:-/srv}/qbittorrent:/config", "share:/data"]
    ports:
      - {target: 8086, published: 8086, mode: host}
      - {target: 6881, published: 6881, mode: host}
      - {target: 6881, published: 6881, protocol: udp, mode: host}
volumes:
  share:
    driver: local
    driver_opts:
      type: ${SHARE_TYPE:-nfs}
      o: ${SHARE_OPTIONS:-addr=10.0.0.2,nfsvers=4,soft}
      device: ${SHARE_DEVICE:-:/export/media}
