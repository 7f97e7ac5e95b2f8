# Metrics exporters on every host, Prometheus and Grafana.
services:
  node-exporter:
    image: ${NODE_EXPORTER_IMAGE:-prom/node-exporter:v1.8.2}
    command: --path.rootfs=/host
    hostname: "{{.Node.Hostname}}"
    pid: host
    volumes:
      - ${ROOT:-/}:/host:ro,${PROPAGATION:-rslave}
    deploy:
      mode: global
  cadvisor:
    image: ${CADVISOR_IMAGE:-gcr.io/cadvisor/cadvisor:v0.49.1}
    privileged: ${PRIVILEGED:-true}
    devices: ["${KMSG:-/dev/kmsg}:/dev/kmsg"]
    volumes:
      - /sys:/sys:ro
      - ${ROOT:-}/dev/disk:/dev/disk:ro
    deploy:
      mode: global
      resources:
        limits: {cpus: "0.5", memory: 256M}
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.54.1}
    command: --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.retention.time=30d
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
    volumes: ["prometheus:/prometheus"]
    ports:
      - {target: 9090, published: 9090, mode: host}
  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.2.0}
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana
    secrets: [grafana]
    volumes: ["grafana:/var/lib/grafana"]
    ports:
      - {target: 3000, published: 3000, mode: host}
    depends_on: [prometheus]
configs:
  prometheus: {file: ./files/prometheus.yml}
secrets:
  grafana: {file: "${PASSWORD_FILE:-./password.txt}"}
volumes:
  prometheus:
  grafana:
