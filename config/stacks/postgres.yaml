# A database that a bind mount pins to one host, and a web interface for it.
services:
  db:
    image: ${POSTGRES_IMAGE:-postgres:16}
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/password
      POSTGRES_INITDB_ARGS: --data-checksums
    secrets: [password]
    volumes:
      - ${DATA:-/srv}/postgres:/var/lib/postgresql/data
    shm_size: 128m
    stop_grace_period: 30s
    healthcheck:
      test: [CMD-SHELL, pg_isready -U postgres]
      interval: 2s
      timeout: 5s
      retries: 5
    deploy:
      resources:
        limits: {memory: 512M}
      update_config: {order: stop-first}
  adminer:
    image: ${ADMINER_IMAGE:-adminer:4}
    depends_on:
      db: {condition: service_healthy}
    ports:
      - {target: 8080, published: 8081, mode: host}
secrets:
  password: {file: "${PASSWORD_FILE:-./password.txt}"}
