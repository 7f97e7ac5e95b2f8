# Home automation with host networking, a Zigbee device and an MQTT broker.
services:
  homeassistant:
    image: ${HOMEASSISTANT_IMAGE:-ghcr.io/home-assistant/home-assistant:2024.9}
    network_mode: host
    privileged: ${PRIVILEGED:-true}
    environment: {TZ: "${TZ:-Etc/UTC}"}
    volumes:
      - ${DATA:-/srv}/homeassistant:/config
      - ${ROOT:-}/etc/localtime:/etc/localtime:ro
    stop_grace_period: 60s
  zigbee2mqtt:
    image: ${ZIGBEE2MQTT_IMAGE:-koenkk/zigbee2mqtt:1.40.1}
    devices:
      - ${ZIGBEE:-/dev/ttyUSB0}:/dev/ttyACM0
    volumes:
      - ${DATA:-/srv}/zigbee2mqtt:/app/data
    depends_on: [mosquitto]
    ports:
      - {target: 8080, published: 8083, mode: host}
  mosquitto:
    image: ${MOSQUITTO_IMAGE:-eclipse-mosquitto:2}
    user: "1883"
    configs:
      - {source: mosquitto, target: /mosquitto/config/mosquitto.conf, uid: "1883", mode: 0400}
    ports:
      - {target: 1883, published: 1883, mode: host}
configs:
  mosquitto:
    content: |
      listener 1883
      allow_anonymous true
      persistence false
