# The main project of compose_rows.py. The update raises VERSION.
# Compose ignores the constraints. Under kith they make the traffic cross hosts.
x-service: &service {image: "lab:1", restart: unless-stopped, init: true, command: /lab/web}
x-first: &first {placement: {constraints: [node.hostname == first]}}
x-second: &second {placement: {constraints: [node.hostname == second]}}

services:
  web:
    <<: *service
    command: httpd -f -p 0.0.0.0:80 -h /www
    environment: [VERSION]
    configs:
      - {source: page, target: /www/index.html}
      - {source: client, target: /www/cgi-bin/client, mode: 0755}
    ports: ["8080:80", "0.0.0.0:8081:80", "809${VERSION}:80"]
    networks: {default: {aliases: [site.home.test]}, back: {}}
    sysctls: {net.ipv4.icmp_echo_ignore_broadcasts: 0}
    extra_hosts: ["host.docker.internal:host-gateway"]
    deploy: *first

  sidecar:
    <<: *service
    network_mode: service:web
    command: /lab/web 81

  db:
    <<: *service
    hostname: database
    environment: [VERSION]
    command:
      - sh
      - -c
      - |
        trap 'sleep 1; echo clean > /data/state; exit' USR1
        cp /data/state /data/last-stop; echo unclean > /data/state
        /lab/web 5432 & /lab/web 80 &
        nc -ll -p 7000 -e sh -c 'while read query; do echo $$VERSION; done' & wait
    stop_signal: SIGUSR1
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["rows:/data", "./uploads:/uploads"]

  # It holds a connection to db, and reconnects after an error. The update does not change it.
  app:
    <<: *service
    hostname: application
    command: [sh, -c, "/lab/web & while :; do while echo query; do sleep 1; done | nc -w 2 db 7000 >> /tmp/answers; done"]
    extra_hosts: ["host.docker.internal:host-gateway"]
    deploy: *second

  vault:
    <<: *service
    hostname: safe
    networks: [back]
    ports: ["8082:80"]
    deploy: *second

  # Like Kafka with `listeners=PLAINTEXT://broker:9092`, it binds the address of its service name.
  broker:
    <<: *service
    command:
      - sh
      - -c
      - |
        echo broker > /tmp/index.html
        httpd -h /tmp -p "$$(nslookup -type=a broker | sed -n 's/^Address: //p'):9092"
        exec /lab/web
    deploy: *first

  cache:
    <<: *service
    environment: [VERSION]
    volumes: [/data]
    scale: 2

  # Its start takes longer than its health check allows.
  slow:
    <<: *service
    hostname: recovered
    volumes: [/data]
    command: [sh, -c, "sleep 8; exec /lab/web"]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/"], interval: 3s, retries: 2}

  migrate:
    image: lab:1
    command: [sh, -c, "sleep 1; echo ${VERSION} >> /data/migrations"]
    volumes: ["rows:/data"]

  report:
    <<: *service
    environment: [VERSION]
    command: [sh, -c, "tail -n 1 /data/migrations > /tmp/schema; exec /lab/web"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["rows:/data:ro"]

networks:
  back: {internal: true}
volumes:
  rows:
configs:
  page: {content: "web ${VERSION}"}
  client:
    content: |
      #!/bin/sh
      printf 'Content-Type: text/plain\r\n\r\n%s' "$$REMOTE_ADDR"
