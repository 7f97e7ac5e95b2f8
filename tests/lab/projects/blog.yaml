# A second project on the same hosts as home.yaml.
x-service: &service {image: "lab:1", restart: unless-stopped, command: /lab/web}

services:
  web:
    <<: *service
    image: 127.0.0.1:5000/private:1
    pull_policy: always
    hostname: blog
    ports: ["8180:80"]
    healthcheck: {test: [CMD, "true"], interval: 1h}
    deploy: {placement: {constraints: [node.hostname == first]}}

  # The update moves it from the first network to the second.
  guest:
    <<: *service
    hostname: visitor
    networks: ["net${VERSION}"]

  plain:
    image: lab:1
    networks: [net1]

  stopped: *service

networks:
  net1:
  net2: {ipam: {config: [{subnet: 172.29.5.0/27}]}}
