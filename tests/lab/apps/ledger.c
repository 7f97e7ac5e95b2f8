/* A web app on port 8000 with a pool of connections to PostgreSQL, and a folder of uploads.

   POST /shop/file/KEY stores the file /uploads/KEY. POST /shop/row/KEY inserts a row that refers
   to it. Each answers, once the write is durable, with the "HOST/CONTAINER" that made it; the
   database's is its cluster_name. libpq's variables name the database.

   Like most pools, it replaces a connection that has failed, and has no timeout for one that is
   silent. */
#include <errno.h>
#include <fcntl.h>
#include <libpq-fe.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

enum { kWorkers = 3 }; /* each has one connection */

static char self[128];

static void stop(int number) {
  (void)number;
  _exit(0);
}

static void reply(int peer, int ok, const char* text) {
  dprintf(peer, "HTTP/1.0 %s\r\n\r\n%s\n", ok ? "200 OK" : "503 Service Unavailable", text);
}

static void store_file(int peer, int folder, const char* key) {
  const int file = openat(folder, key, O_WRONLY | O_CREAT, 0644);
  const int ok = file >= 0 && dprintf(file, "%s\n", key) > 0 && !fsync(file) && !fsync(folder);
  reply(peer, ok, ok ? self : strerror(errno));
  if (file >= 0) close(file);
}

static PGresult* insert(PGconn* db, const char* key) {
  if (PQstatus(db) != CONNECTION_OK) PQreset(db);
  return PQexecParams(db,
                      "INSERT INTO entries VALUES ($1) ON CONFLICT (key) DO UPDATE SET key = $1 "
                      "RETURNING current_setting('cluster_name')",
                      1, NULL, &key, NULL, NULL, 0);
}

static void store_row(int peer, PGconn* db, const char* key) {
  const int pooled = PQstatus(db) == CONNECTION_OK;
  PGresult* row = insert(db, key);
  if (pooled && PQstatus(db) != CONNECTION_OK) {
    PQclear(row);
    row = insert(db, key);
  }
  const int ok = PQresultStatus(row) == PGRES_TUPLES_OK;
  reply(peer, ok, ok ? PQgetvalue(row, 0, 0) : PQerrorMessage(db));
  PQclear(row);
}

static void answer(int peer, int folder, PGconn* db) {
  const struct timeval timeout = {.tv_sec = 2};
  char request[4096] = "";
  char key[64];
  setsockopt(peer, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  if (read(peer, request, sizeof request - 1) <= 0) return;
  if (sscanf(request, "POST /shop/file/%63[a-z0-9-]", key) == 1) {
    store_file(peer, folder, key);
  } else if (sscanf(request, "POST /shop/row/%63[a-z0-9-]", key) != 1) {
    reply(peer, strstr(request, "GET /health ") == request, "");
  } else if (faccessat(folder, key, F_OK, 0)) {
    reply(peer, 0, "the row's file is missing");
  } else {
    store_row(peer, db, key);
  }
}

static void work(int listener, int folder) {
  PGconn* db = PQconnectdb("connect_timeout=2");
  for (;;) {
    const int peer = accept(listener, NULL, NULL);
    if (peer < 0) continue;
    answer(peer, folder, db);
    close(peer);
  }
}

int main(void) {
  signal(SIGTERM, stop);
  signal(SIGPIPE, SIG_IGN);
  char container[64] = "";
  gethostname(container, sizeof container - 1);
  snprintf(self, sizeof self, "%s/%s", getenv("NODE") ? getenv("NODE") : "-", container);

  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
  const int folder = open("/uploads", O_RDONLY | O_DIRECTORY);
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (folder < 0 || bind(listener, (const struct sockaddr*)&address, sizeof address) ||
      listen(listener, 64)) {
    perror(folder < 0 ? "/uploads" : "port 8000");
    return 1;
  }
  for (int i = 0; i < kWorkers; ++i)
    if (fork() == 0) work(listener, folder);
  wait(NULL);
  return 1;
}
