# nginx in front of a web app that writes every request to PostgreSQL. Used by test_applications.py.
version: "3.8"

services:
  proxy:
    image: lab/nginx:1
    ports: ["8080:80"]
    networks: [front]
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/health"], interval: 2s, retries: 45}
    deploy:
      replicas: 2
      update_config: {order: start-first, monitor: 1s}

  app:
    image: lab/webapp:1
    networks: [front, back]
    secrets: [db_password]
    environment:
      VERSION: "1"
      NODE: "{{.Node.Hostname}}"
      PGHOST: db
      PGUSER: postgres
      PGPASSWORD_FILE: /run/secrets/db_password
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health"], interval: 2s, retries: 45}
    deploy:
      replicas: 3
      update_config: {monitor: 1s}

  db:
    image: lab/postgres:1
    networks: [back]
    secrets: [db_password]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    volumes: ["data:/var/lib/postgresql/data"]
    deploy:
      placement: {constraints: [node.labels.database == true]}

networks: {front: {}, back: {}}
volumes: {data: {}}
secrets: {db_password: {external: true}}
configs: {proxy: {file: proxy.conf}}
