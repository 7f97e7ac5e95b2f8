#!/bin/sh
# Serves the database `lab` on its socket, without accounts.
set -e
mkdir -p /data/lab
exec mariadbd --no-defaults --user=root --datadir=/data --socket=/tmp/mysql.sock --skip-grant-tables --skip-networking \
  --innodb-log-file-size=16M --innodb-buffer-pool-size=8M "$@"
