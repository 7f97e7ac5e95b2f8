# A document archive. Enable the converters for office files with --profile office and OFFICE=1.
services:
  broker:
    image: ${REDIS_IMAGE:-redis:7-alpine}
    volumes: ["broker:/data"]
  web:
    image: ${PAPERLESS_IMAGE:-ghcr.io/paperless-ngx/paperless-ngx:2.12}
    depends_on: [broker]
    ports: [{target: 8000, published: 8000, mode: host}]
    environment:
      PAPERLESS_REDIS: redis://paperless_broker:6379
      PAPERLESS_OCR_LANGUAGE: ${OCR_LANGUAGE:-eng}
      PAPERLESS_TIKA_ENABLED: ${OFFICE:+1}
      PAPERLESS_TIKA_ENDPOINT: http://paperless_tika:9998
      PAPERLESS_TIKA_GOTENBERG_ENDPOINT: http://paperless_gotenberg:3000
    volumes:
      - ${DATA:-/srv}/paperless/data:/usr/src/paperless/data
      - ${DATA:-/srv}/paperless/consume:/usr/src/paperless/consume
    healthcheck: {test: [CMD, curl, -fs, "http://localhost:8000"], interval: 2s, start_period: 30s}
  gotenberg:
    image: ${GOTENBERG_IMAGE:-gotenberg/gotenberg:8}
    profiles: [office]
    command: [gotenberg, --chromium-disable-javascript=true]
  tika:
    image: ${TIKA_IMAGE:-apache/tika:2.9.2.1}
    profiles: [office]
volumes:
  broker:
