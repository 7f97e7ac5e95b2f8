#!/bin/sh
# Like the official image: initializes an empty data folder with a database and its user, then drops root.
set -eu
chown nobody /var/lib/mysql /run/mysqld
: >/tmp/init.sql
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db --user=nobody --datadir=/var/lib/mysql --force --skip-test-db --rpm
  echo "CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER IDENTIFIED BY '$MARIADB_PASSWORD';" >/tmp/init.sql
fi
exec mariadbd --user=nobody --datadir=/var/lib/mysql --skip-name-resolve --init-file=/tmp/init.sql
