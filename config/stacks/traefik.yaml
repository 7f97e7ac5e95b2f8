# An HTTPS proxy that finds its routes in the labels of the cluster's containers, and a service behind it.
# Set DOMAIN in .env, and start it with `kith protect -f traefik.yaml --address ADDRESS`. Keep it at one replica: see docs/guides/https.md.
name: traefik
services:
  traefik:
    image: ${TRAEFIK_IMAGE:-traefik:v3.7}
    command:
      - --providers.docker.exposedByDefault=false
      # With the default of 2s, Traefik keeps sending requests to a failed task for that long.
      - --providers.providersThrottleDuration=100ms
      - --entrypoints.web.address=:80
      - --entrypoints.web.http.redirections.entrypoint.to=websecure
      - --entrypoints.websecure.address=:443
      - --entrypoints.websecure.http.tls.certresolver=acme
      - --certificatesresolvers.acme.acme.caserver=${ACME_DIRECTORY:-https://acme-v02.api.letsencrypt.org/directory}
      - --certificatesresolvers.acme.acme.httpchallenge.entrypoint=web
      - --certificatesresolvers.acme.acme.storage=/certificates/acme.json
    ports: ["80:80", "443:443"]
    volumes: ["certificates:/certificates"]
    labels:
      # Mounts the read-only cluster socket on /var/run/docker.sock.
      - io.kith.docker-socket=cluster
    restart: always
  whoami:
    image: ${WHOAMI_IMAGE:-traefik/whoami:v1.10}
    labels:
      traefik.enable: "true"
      traefik.http.routers.whoami.rule: Host(`whoami.${DOMAIN:-example.com}`)
    deploy:
      replicas: 2
volumes:
  certificates:
