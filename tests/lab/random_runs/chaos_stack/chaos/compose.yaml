# The main project of `./run chaos`. Each start of a writer takes a new ID. Health checks run at Docker's default interval.
name: chaos

services:
  proxy:
    image: lab/nginx:1
    restart: always
    ports: ["80:80"]
    volumes: ["./site:/site:ro"]
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/health"]}

  app:
    image: lab/ledger:1
    restart: always
    command: [sh, -c, "NODE=$$NODE/$$(cat /proc/sys/kernel/random/uuid) exec ledger"]
    depends_on: {db: {condition: service_healthy}}
    environment: {NODE: "{{.Node.Hostname}}", PGHOST: db, PGUSER: postgres, PGPASSWORD: lab}
    volumes: ["./uploads:/uploads"]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health"]}

  db:
    image: lab/postgres:1
    restart: always
    command: [sh, -c, "exec docker-entrypoint.sh postgres -c cluster_name=$$NODE/$$(cat /proc/sys/kernel/random/uuid)"]
    environment: {NODE: "{{.Node.Hostname}}", POSTGRES_PASSWORD: lab}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]}

  notes:
    image: lab/notes:1
    restart: always
    init: true
    command: [sh, -c, "NODE=$$NODE/$$(cat /proc/sys/kernel/random/uuid) exec nc -ll -p 8000 -e /usr/bin/notes"]
    environment: {NODE: "{{.Node.Hostname}}"}
    volumes: ["notes:/data"]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health"]}

  cache:
    image: lab/redis:1
    restart: always
    healthcheck: {test: [CMD, redis-cli, ping]}

volumes: {db: {}, notes: {}}
configs: {proxy: {file: proxy.conf}}
