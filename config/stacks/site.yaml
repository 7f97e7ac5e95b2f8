# A website with three replicas, spread over zones and updated one at a time. Its port answers on every host.
services:
  web:
    image: ${NGINX_IMAGE:-nginx:1.27-alpine}
    ports: ["8088:80"]
    configs: [{source: page, target: /usr/share/nginx/html/index.html}]
    healthcheck: {test: curl -fs http://localhost/, interval: 1s}
    stop_signal: SIGQUIT
    deploy:
      replicas: 3
      update_config: {parallelism: 1, delay: 1s, monitor: 1s, order: start-first, failure_action: pause}
      rollback_config: {parallelism: 0, order: stop-first}
      placement: {preferences: [{spread: node.labels.zone}]}
  cache:
    image: ${REDIS_IMAGE:-redis:7-alpine}
    entrypoint: ["docker-entrypoint.sh"]
    command: [redis-server, --maxmemory, 32mb]
    deploy: {resources: {limits: {memory: 64M}}}
configs:
  page: {content: "<h1>It is served by whoever is there.</h1>\n"}
