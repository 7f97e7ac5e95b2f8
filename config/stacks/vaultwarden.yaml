# A password manager. A one-shot service prepares its data folder first.
services:
  prepare:
    image: ${BUSYBOX_IMAGE:-busybox:1.36}
    entrypoint: [/bin/sh, -c]
    command: ["mkdir -p /data/attachments && exit 0"]
    volumes:
      - ${DATA:-/srv}/vaultwarden:/data
    restart: on-failure
  vaultwarden:
    image: ${VAULTWARDEN_IMAGE:-vaultwarden/server:1.32.0}
    environment:
      DOMAIN: https://vault.${DOMAIN:-home.lan}
      SIGNUPS_ALLOWED: "false"
      ADMIN_TOKEN_FILE: /run/secrets/admin
    secrets: [admin]
    volumes:
      - ${DATA:-/srv}/vaultwarden:/data
    depends_on:
      prepare: {condition: service_completed_successfully}
    ports:
      - {target: 80, published: 8085, mode: host}
    security_opt: ["no-new-privileges:true"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
secrets:
  admin: {file: "${PASSWORD_FILE:-./password.txt}"}
