# Four services with shared settings. Two of them share a folder, so kith runs those on one host.
x-app: &app
  image: ${NEXTCLOUD_IMAGE:-nextcloud:29-apache}
  env_file: [./files/nextcloud.env]
  environment: &environment
    MYSQL_HOST: nextcloud_db
    MYSQL_PASSWORD_FILE: /run/secrets/password
    REDIS_HOST: nextcloud_cache
  secrets: [password]
  volumes:
    - ${DATA:-/srv}/nextcloud:/var/www/html
  restart: always
services:
  app:
    <<: *app
    ports:
      - {target: 80, published: 8082, mode: host}
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
    deploy:
      labels: {traefik.enable: "true"}
  cron:
    <<: *app
    entrypoint: ${NEXTCLOUD_CRON:-/cron.sh}
    environment:
      <<: *environment
      ROLE: cron
    depends_on: [app]
  db:
    image: ${MARIADB_IMAGE:-mariadb:11}
    command: --transaction-isolation=READ-COMMITTED --binlog-format=ROW
    environment:
      MARIADB_ROOT_PASSWORD_FILE: /run/secrets/password
      MARIADB_DATABASE: nextcloud
    secrets: [password]
    volumes:
      - ${DATA:-/srv}/nextcloud-db:/var/lib/mysql
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      interval: 2s
      start_period: 60s
  cache:
    image: ${REDIS_IMAGE:-redis:7-alpine}
    command: redis-server --save ""
    read_only: true
    tmpfs: /data
secrets:
  password: {file: "${PASSWORD_FILE:-./password.txt}"}
