# A photo library: a server, a worker that needs shared memory, a cache and a database.
x-environment: &environment
  DB_HOSTNAME: immich_database
  DB_USERNAME: postgres
  DB_PASSWORD_FILE: /run/secrets/password
  DB_DATABASE_NAME: immich
  REDIS_HOSTNAME: immich_redis
services:
  server:
    image: ${IMMICH_IMAGE:-ghcr.io/immich-app/immich-server:v1.115.0}
    environment: *environment
    secrets: [password]
    volumes:
      - ${DATA:-/srv}/photos:/usr/src/app/upload
      - ${ROOT:-}/etc/localtime:/etc/localtime:ro
    ports: [{target: 3001, published: 2283, mode: host}]
    depends_on: [redis, database]
    restart: always
  machine-learning:
    image: ${IMMICH_ML_IMAGE:-ghcr.io/immich-app/immich-machine-learning:v1.115.0}
    environment: *environment
    volumes: ["model-cache:/cache"]
    shm_size: 1g
    deploy:
      resources:
        reservations: {cpus: "0.25", memory: 64M}
        limits: {memory: 4G, pids: 512}
  redis:
    image: ${REDIS_IMAGE:-redis:7-alpine}
    healthcheck: {test: redis-cli ping || exit 1, interval: 2s}
  database:
    image: ${IMMICH_DB_IMAGE:-tensorchord/pgvecto-rs:pg14-v0.2.0}
    command: [postgres, -c, shared_preload_libraries=vectors.so, -c, "search_path=\"$$user\", public"]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password, POSTGRES_DB: immich}
    secrets: [password]
    volumes: ["${DATA:-/srv}/immich-db:/var/lib/postgresql/data"]
    ulimits: {nofile: {soft: 1024, hard: 4096}}
secrets:
  password: {file: "${PASSWORD_FILE:-./password.txt}"}
volumes:
  model-cache:
