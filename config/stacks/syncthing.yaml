# One task on every host, with that host's name and host networking.
services:
  syncthing:
    image: ${SYNCTHING_IMAGE:-syncthing/syncthing:1.27}
    hostname: "{{.Node.Hostname}}"
    networks: [hostnet]
    environment: [PUID=1000, PGID=1000, "NODE={{.Node.Hostname}}"]
    volumes: ["sync:/var/syncthing"]
    deploy:
      mode: global
      restart_policy: {condition: any, delay: 5s}
networks:
  hostnet: {external: true, name: host}
volumes:
  sync:
