# It shares a folder with the wiki, so the two projects fail over together.
services:
  gallery:
    image: lab:1
    restart: always
    volumes: ["/var/data/media:/media:ro"]
    labels: {io.kith.snapshot: "off"}
