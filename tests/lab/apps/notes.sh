#!/bin/sh
# Answers one HTTP request on standard input as ledger.c does, but keeps its files and its SQLite database in one volume.
read -r _ path _
while read -r header && [ "${#header}" -gt 1 ]; do :; done
key=${path##*/}

store() {
  case $path in
    /health) ;;
    /notes/file/*) echo "$key" | dd of="/data/files/$key" conv=fsync ;;
    /notes/row/*) [ -s "/data/files/$key" ] && sqlite3 -bail -cmd '.timeout 2000' /data/notes.db "insert into entries values ('$key')" ;;
    *) false ;;
  esac
}

if error=$(store 2>&1); then
  printf 'HTTP/1.0 200 OK\r\n\r\n%s/%s\n' "$NODE" "$(hostname)"
else
  printf 'HTTP/1.0 503 Service Unavailable\r\n\r\n%s\n' "$error"
fi
