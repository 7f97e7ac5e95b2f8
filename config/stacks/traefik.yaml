# A reverse proxy on every host that finds its routes in the labels of the cluster's containers, and a service behind it.
services:
  traefik:
    image: ${TRAEFIK_IMAGE:-traefik:v3.7}
    command:
      - --providers.docker.exposedByDefault=false
      # With the default of 2s, Traefik keeps sending requests to a failed task for that long.
      - --providers.providersThrottleDuration=100ms
      - --entrypoints.web.address=:80
      - --ping=true
      - --api=true
    ports:
      - {target: 80, published: 80, mode: host}
      - {target: 443, published: 443, mode: host}
    labels:
      # Mounts the read-only cluster socket on /var/run/docker.sock.
      - io.kith.docker-socket=cluster
      - traefik.enable=true
      - traefik.http.routers.dashboard.rule=Host(`proxy.${DOMAIN:-home.lan}`)
      - traefik.http.routers.dashboard.service=api@internal
    deploy:
      mode: global
  whoami:
    image: ${WHOAMI_IMAGE:-traefik/whoami:v1.10}
    labels:
      traefik.enable: "true"
      traefik.http.routers.whoami.rule: Host(`whoami.${DOMAIN:-home.lan}`)
    deploy:
      replicas: 2
