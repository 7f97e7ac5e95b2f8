# An uptime monitor, and a notification server with few privileges.
services:
  kuma:
    image: ${KUMA_IMAGE:-louislam/uptime-kuma:1}
    init: true
    volumes: ["kuma:/app/data", "${ROOT:-}/run/kith/docker.sock:/var/run/docker.sock:ro"]
    ports: [{target: 3001, published: 3002, mode: host}]
    labels: {org.example.backup: "yes"}
  ntfy:
    image: ${NTFY_IMAGE:-binwiederhier/ntfy:v2.11.0}
    command: serve
    user: 65534:65534
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    tmpfs: ["/var/cache/ntfy:size=16m,mode=1777"]
    ulimits: {nproc: 512}
    ports: [{target: 80, published: 8087, mode: host}]
    extra_hosts: ["gateway.lan:10.0.0.1"]
    oom_score_adj: 500
volumes:
  kuma:
