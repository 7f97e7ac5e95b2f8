# The image of the update does not exist.
services:
  web: {image: "127.0.0.1:5000/typo:${VERSION}", restart: unless-stopped, command: /lab/web, hostname: "typo${VERSION}", ports: ["8280:80"]}
