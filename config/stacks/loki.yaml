# A log store, and a collector on every host.
services:
  loki:
    image: ${LOKI_IMAGE:-grafana/loki:3.1.1}
    command: -config.file=/etc/loki/loki.yml
    configs: [{source: loki, target: /etc/loki/loki.yml}]
    volumes: ["loki:/loki"]
    ports: [{target: 3100, published: 3100, mode: host}]
    healthcheck: {test: [CMD, wget, -qO-, "http://localhost:3100/ready"], interval: 2s}
  promtail:
    image: ${PROMTAIL_IMAGE:-grafana/promtail:3.1.1}
    command: -config.file=/etc/promtail.yml
    configs: [{source: promtail, target: /etc/promtail.yml}]
    volumes:
      - /var/log:/var/log:ro
      - ${ROOT:-}/var/lib/docker/containers:/var/lib/docker/containers:ro
    depends_on: {loki: {condition: service_healthy}}
    deploy: {mode: global}
configs:
  loki:
    content: |
      auth_enabled: false
      common:
        path_prefix: /loki
        replication_factor: 1
        ring: {instance_addr: 127.0.0.1, kvstore: {store: inmemory}}
        storage: {filesystem: {chunks_directory: /loki/chunks, rules_directory: /loki/rules}}
      schema_config:
        configs:
          - {from: "2024-01-01", store: tsdb, object_store: filesystem, schema: v13, index: {prefix: index_, period: 24h}}
  promtail:
    content: |
      positions: {filename: /tmp/positions.yaml}
      clients: [{url: http://loki_loki:3100/loki/api/v1/push}]
      scrape_configs:
        - job_name: host
          static_configs: [{targets: [localhost], labels: {job: host, __path__: /var/log/*.log}}]
        - job_name: containers
          static_configs: [{targets: [localhost], labels: {job: containers, __path__: /var/lib/docker/containers/*/*-json.log}}]
volumes:
  loki:
