# A private registry. Create its HTPASSWD_FILE with `htpasswd -Bbn NAME PASSWORD`.
services:
  registry:
    image: ${REGISTRY_IMAGE:-registry:2}
    environment: {REGISTRY_AUTH: htpasswd, REGISTRY_AUTH_HTPASSWD_PATH: /run/secrets/htpasswd, REGISTRY_AUTH_HTPASSWD_REALM: home}
    configs: [{source: registry, target: /etc/docker/registry/config.yml, mode: 0440}]
    secrets: [{source: htpasswd, uid: "0", gid: "0", mode: 0400}]
    volumes: ["${DATA:-/srv}/registry:/var/lib/registry"]
    ports: [{target: 5000, published: 5000, mode: host}]
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://localhost:5000/"]
      interval: 2s
    deploy:
      placement:
        constraints: ["node.labels.storage != none"]
configs:
  registry: {file: ./files/registry.yml}
secrets:
  htpasswd: {file: "${HTPASSWD_FILE:-${PASSWORD_FILE:-./password.txt}}"}
