# The program works, but the image lacks the command of its health check.
services:
  web:
    image: lab:1
    restart: unless-stopped
    command: /lab/web
    hostname: sick
    ports: ["8380:80"]
    healthcheck: {test: [CMD, curl, "http://127.0.0.1/"], interval: 10s, retries: 1}
