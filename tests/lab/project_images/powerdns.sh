#!/bin/sh
# Creates the tables in an empty database, then drops root.
set -e
database=/var/lib/powerdns/pdns.sqlite3
[ -s $database ] || sqlite3 $database </usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql
chown nobody /var/lib/powerdns $database
exec pdns_server --disable-syslog --security-poll-suffix= --setuid=nobody --launch=gsqlite3 --gsqlite3-database=$database
