services:
  db:
    image: lab/postgres-hstore:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    networks: [back]
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "postgres"]
      interval: 10s
      start_period: 30s

  migrate:
    image: lab/miniflux:${VERSION}
    command: miniflux -migrate
    env_file: config/miniflux.env
    networks: [back]
    depends_on:
      db:
        condition: service_healthy

  miniflux:
    image: lab/miniflux:${VERSION}
    restart: unless-stopped
    env_file: config/miniflux.env
    networks: [default, back]
    ports:
      - "80:8080"
    depends_on:
      migrate:
        condition: service_completed_successfully
    healthcheck:
      test: ["CMD", "miniflux", "-healthcheck", "auto"]

networks:
  back:
    internal: true

volumes:
  db:

secrets:
  db_password:
    file: config/db_password
