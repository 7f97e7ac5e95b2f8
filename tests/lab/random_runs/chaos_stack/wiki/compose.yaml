# Its name comes from its folder, and its data lies outside, so the owner can rename the folder or clone it again.
services:
  wiki:
    image: lab/notes:1
    container_name: wiki
    restart: always
    init: true
    command: [sh, -c, "NODE=$$NODE/$$(cat /proc/sys/kernel/random/uuid) exec nc -ll -p 8000 -e /usr/bin/notes"]
    environment: {NODE: "{{.Node.Hostname}}"}
    ports: ["81:8000"]
    volumes: ["/var/data/appdata/wiki:/data", "/var/data/media:/media", "./conf:/conf:ro"]
    labels: {io.kith.snapshot: "off"}
