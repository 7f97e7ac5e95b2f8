# A blog that survives the loss of its host. It needs three hosts, of which one may be a witness.
# Set FLOATING_IP to an unused address of your LAN, outside the DHCP range. The blog answers there on port 8089.
x-standby: &standby
  io.kith.volume-copies: "2"
  io.kith.failover: majority
services:
  web:
    image: ${WORDPRESS_IMAGE:-wordpress:6-apache}
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    volumes: ["html:/var/www/html"]
    ports: ["8089:80"]
    restart: always
    deploy:
      labels:
        <<: *standby
        io.kith.floating-ip: ${FLOATING_IP:?set it to an unused address of your LAN}
  db:
    image: ${MARIADB_IMAGE:-mariadb:11}
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD_FILE: /run/secrets/password
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
    secrets: [password]
    volumes:
      - db:/var/lib/mysql
      # Services that share a volume are copied at one instant, so the database and the uploads match after a failover.
      - html:/mnt/html:ro
    restart: always
    deploy:
      labels: *standby
secrets:
  password: {file: "${PASSWORD_FILE:-./password.txt}"}
volumes:
  html:
  db:
