# A camera recorder: privileged, with shared memory, a tmpfs and an accelerator.
services:
  frigate:
    image: ${FRIGATE_IMAGE:-ghcr.io/blakeblackshear/frigate:0.14.1}
    privileged: ${PRIVILEGED:-true}
    shm_size: 256mb
    devices:
      - ${CORAL:-/dev/bus/usb}:/dev/bus/usb
      - source: ${GPU:-/dev/dri/renderD128}
        target: /dev/dri/renderD128
        permissions: rw
    device_cgroup_rules: ["c 189:* rmw"]
    volumes:
      - ${DATA:-/srv}/frigate/storage:/media/frigate
      - type: tmpfs
        target: /tmp/cache
        tmpfs: {size: 64m}
    configs: [{source: frigate, target: /config/config.yml}]
    ports:
      - {target: 8971, published: 8971, mode: host}
      - {target: 8555, published: 8555, protocol: udp, mode: host}
configs:
  frigate: {file: ./files/frigate.yml}
