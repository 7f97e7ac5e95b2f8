# A witness in a container, for a NAS or any other machine that runs only containers. It votes and runs no services.
#
#   docker load --input kith-witness-VERSION-ARCHITECTURE.tar.gz
#   docker compose -f kith-witness.yaml run --rm witness init --join - --witness --output /etc/kith/kith.yaml
#   docker compose -f kith-witness.yaml up --detach
#   docker compose -f kith-witness.yaml exec witness kith status
#
# The second command asks for the output of `kith invite --witness`. To upgrade, repeat the first and the third.
name: kith
services:
  witness:
    image: kith-witness:latest
    pull_policy: never
    restart: unless-stopped
    network_mode: host
    user: "1000:1000"
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes:
      - config:/etc/kith
      - data:/var/lib/kith  # its identity, votes and mailbox
    tmpfs:
      - /run/kith:uid=1000,gid=1000,mode=0700
volumes:
  config:
  data:
