# A Git server with its database. An update waits for the health check.
services:
  gitea:
    image: ${GITEA_IMAGE:-gitea/gitea:1.22}
    environment:
      USER_UID: 1000
      USER_GID: 1000
      GITEA__database__DB_TYPE: postgres
      GITEA__database__HOST: gitea_db:5432
      GITEA__database__USER: gitea
      GITEA__database__PASSWD__FILE: /run/secrets/password
    secrets: [password]
    volumes:
      - ${DATA:-/srv}/gitea:/data
      - ${ROOT:-}/etc/timezone:/etc/timezone:ro
    ports:
      - {target: 3000, published: 3001, mode: host}
      - {target: 22, published: 2222, mode: host}
    healthcheck:
      test: curl -fsS http://127.0.0.1:3000/api/healthz
      interval: 2s
    depends_on:
      db: {condition: service_healthy}
  db:
    image: ${POSTGRES_IMAGE:-postgres:16}
    environment: [POSTGRES_USER=gitea, POSTGRES_PASSWORD_FILE=/run/secrets/password]
    secrets: [password]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, -U, gitea]
      interval: 2s
secrets:
  password: {file: "${PASSWORD_FILE:-./password.txt}"}
volumes:
  db:
