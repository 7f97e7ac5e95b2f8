/* A web app on port 8000 that writes to PostgreSQL.

   GET /health answers "ok". Any other request inserts a row into the table `visits` and answers
   "visit=ID version=$VERSION node=$NODE". The database is named by libpq's variables (PGHOST,
   PGUSER, PGPASSWORD); PGPASSWORD_FILE names a file with the password. The app listens once it has
   reached the database. It never retries a request, so every fault is visible to the client. */
#include <libpq-fe.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

static volatile sig_atomic_t stopping;

static void stop(int number) {
  stopping = number;
}

static const char* setting(const char* name) {
  const char* value = getenv(name);
  return value ? value : "-";
}

static void read_password(void) {
  const char* path = getenv("PGPASSWORD_FILE");
  if (!path) return;
  char password[256];
  FILE* file = fopen(path, "r");
  if (!file || !fgets(password, sizeof password, file)) {
    perror(path);
    exit(1);
  }
  fclose(file);
  password[strcspn(password, "\n")] = '\0';
  setenv("PGPASSWORD", password, 1);
}

static int create_table(PGconn* db) {
  if (PQstatus(db) != CONNECTION_OK) return 0;
  PGresult* result = PQexec(db, "CREATE TABLE IF NOT EXISTS visits (id serial PRIMARY KEY)");
  const int created = PQresultStatus(result) == PGRES_COMMAND_OK;
  PQclear(result);
  return created;
}

static void answer(int peer, PGconn* db) {
  const struct timeval timeout = {.tv_sec = 2};
  char request[4096] = "";
  setsockopt(peer, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  if (read(peer, request, sizeof request - 1) <= 0) return;
  if (strstr(request, "GET /health ") == request) {
    dprintf(peer, "HTTP/1.0 200 OK\r\n\r\nok\n");
    return;
  }
  if (PQstatus(db) != CONNECTION_OK) PQreset(db);
  PGresult* row = PQexec(db, "INSERT INTO visits DEFAULT VALUES RETURNING id");
  if (PQresultStatus(row) == PGRES_TUPLES_OK) {
    dprintf(peer, "HTTP/1.0 200 OK\r\n\r\nvisit=%s version=%s node=%s\n", PQgetvalue(row, 0, 0),
            setting("VERSION"), setting("NODE"));
  } else {
    fputs(PQerrorMessage(db), stderr);
    dprintf(peer, "HTTP/1.0 503 Service Unavailable\r\n\r\n%s", PQerrorMessage(db));
  }
  PQclear(row);
}

int main(void) {
  signal(SIGTERM, stop);
  signal(SIGPIPE, SIG_IGN);
  read_password();
  PGconn* db = PQconnectdb("connect_timeout=3");
  while (!create_table(db)) {
    fputs(PQerrorMessage(db), stderr);
    if (stopping) return 0;
    usleep(250000);
    PQreset(db);
  }

  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
  struct pollfd listener = {.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
  if (bind(listener.fd, (const struct sockaddr*)&address, sizeof address) ||
      listen(listener.fd, 1024)) {
    perror("port 8000");
    return 1;
  }
  /* After SIGTERM it answers the connections that are already queued. */
  for (;;) {
    if (poll(&listener, 1, stopping ? 0 : 1000) > 0) {
      const int peer = accept(listener.fd, NULL, NULL);
      if (peer < 0) continue;
      answer(peer, db);
      close(peer);
    } else if (stopping) {
      PQfinish(db);
      return 0;
    }
  }
}
