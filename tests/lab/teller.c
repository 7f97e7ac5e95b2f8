/* An application that stores keys, and a client that times it. Each request and each answer is one line.

   teller serve STORE PORT [HOST]    STORE: postgres, mariadb or redis, at HOST; journal, wal or mapped, in /data
     put KEY             one commit
     ten KEY             ten commits
     upload KEY          writes a file that it never syncs, and then commits its row
     read                no commit
     keys, uploads       the keys that have a row, or a whole file
     batch KEY MS        commits for that long, and answers how often
     import MB           writes one large file
     download            sends zeros until the client leaves
   teller ask ADDRESS PORT VERB KEY REST_US    repeats a request with rising keys until SIGTERM, and prints "OUTCOME KEY SENT ENDED"

   It speaks the databases' protocols itself, without passwords, so that one static program runs in any image. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { kMappedKeys = 1 << 20, kUploadWords = 2048, kOn = 1 };
enum Request { kPut, kRead, kList };

static const char* database_host;
static FILE *client, *database;
static char message[4096];

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

/* Each connection has its own process, which ends at the first failure. */
static void require(int holds, const char* what) {
  if (holds) return;
  fprintf(client ? client : stderr, "failed: %s (%m)\n", what);
  exit(1);
}

static void set_option(int socket, int level, int name, int value) {
  setsockopt(socket, level, name, &value, sizeof value);
}

static FILE* dial(const char* host, const char* port) {
  struct addrinfo wanted = {.ai_socktype = SOCK_STREAM, .ai_family = strchr(host, ':') ? AF_INET6 : AF_INET}, *found;
  require(!getaddrinfo(host, port, &wanted, &found), host);
  const int peer = socket(found->ai_family, SOCK_STREAM, 0);
  require(!connect(peer, found->ai_addr, found->ai_addrlen), "connect");
  set_option(peer, IPPROTO_TCP, TCP_NODELAY, kOn);
  return fdopen(peer, "r");
}

static void send_message(size_t size) {
  require(write(fileno(database), message, size) == (ssize_t)size, "the database has gone");
}

static void receive(void* into, size_t size) {
  require(size < sizeof message && fread(into, 1, size, database) == size, "the database has gone");
}

/* PostgreSQL's frontend/backend protocol, version 3 */

static void postgres_results(void) {
  for (char kind = 0; kind != 'Z';) {
    uint32_t size;
    receive(&kind, 1);
    receive(&size, 4);
    receive(message, size = ntohl(size) - 4);
    require(kind != 'E', "PostgreSQL refuses");
    if (kind == 'D') fprintf(client, "%.*s ", (int)size - 6, message + 6);
  }
}

static void postgres_sql(const char* sql) {
  const uint32_t size = strlen(sql) + 5;
  message[0] = 'Q';
  memcpy(message + 1, &(uint32_t){htonl(size)}, 4);
  strcpy(message + 5, sql);
  send_message(size + 1);
  postgres_results();
}

static void postgres_open(void) {
  static const char startup[] = "\0\0\0\27\0\3\0\0user\0postgres\0";
  database = dial(database_host, "5432");
  memcpy(message, startup, sizeof startup);
  send_message(sizeof startup);
  postgres_results();
}

/* MariaDB's client/server protocol */

enum { kMariaOk = 0, kMariaEnd = 0xfe, kMariaError = 0xff };

static int mariadb_packet(void) {
  unsigned char head[4];
  receive(head, 4);
  receive(message, head[0] | head[1] << 8 | head[2] << 16);
  require((unsigned char)message[0] != kMariaError, "MariaDB refuses");
  return (unsigned char)message[0];
}

static void mariadb_send(int sequence, int size) {
  memcpy(message, (char[]){size, size >> 8, 0, sequence}, 4);
  send_message(4 + size);
}

static void mariadb_sql(const char* sql) {
  mariadb_send(0, sprintf(message + 4, "\3%s", sql));
  if (mariadb_packet() == kMariaOk) return;
  while (mariadb_packet() != kMariaEnd) continue; /* the columns */
  for (int size; (size = mariadb_packet()) != kMariaEnd;) fprintf(client, "%.*s ", size, message + 1);
}

static void mariadb_open(void) {
  static const char capabilities[32] = "\x09\x82\0\0\0\0\0\1\x08", login[] = "root\0\0lab";
  database = dial(database_host, "3306");
  mariadb_packet();
  memcpy(mempcpy(message + 4, capabilities, sizeof capabilities), login, sizeof login);
  mariadb_send(1, sizeof capabilities + sizeof login);
  require(mariadb_packet() == kMariaOk, "MariaDB wants a password");
}

/* SQLite */

static sqlite3* sqlite;

static int sqlite_row(void* listed, int columns, char** values, char** names) {
  (void)columns, (void)names;
  if (listed) fprintf(client, "%s ", values[0]);
  return 0;
}

static void sqlite_run(const char* sql, void* listed) {
  const int status = sqlite3_exec(sqlite, sql, sqlite_row, listed, NULL);
  require(status == SQLITE_OK, sqlite3_errstr(status));
}

static void sqlite_sql(const char* sql) {
  sqlite_run(sql, client);
}

/* SQLite's own handler backs off to 100 ms, and so starves one of two writers. */
static int sqlite_busy(void* unused, int tries) {
  (void)unused;
  usleep(1000);
  return tries < 30000;
}

static void journal_open(void) {
  require(sqlite3_open("/data/keys.db", &sqlite) == SQLITE_OK, "/data/keys.db");
  sqlite3_busy_handler(sqlite, sqlite_busy, NULL);
}

static void wal_open(void) {
  journal_open();
  sqlite_run("pragma journal_mode = wal; pragma synchronous = normal", NULL);
}

/* Redis */

static void redis_open(void) {
  database = dial(database_host, "6379");
}

static char redis_line(void) {
  require(fgets(message, sizeof message, database) && message[0] != '-', "Redis refuses");
  return message[0];
}

static void redis_request(enum Request request, long key) {
  send_message(request == kPut ? sprintf(message, "SADD keys %ld\r\n", key)
                               : sprintf(message, "%s keys\r\n", request == kRead ? "SCARD" : "SMEMBERS"));
  for (long left = redis_line() == '*' ? atol(message + 1) : 0; left > 0; --left) {
    redis_line(); /* the length */
    redis_line();
    fprintf(client, "%ld ", atol(message));
  }
}

/* A hash table in a mapped file. Consecutive keys share a page, so most stores go to one that was just written back. */

static long* mapped;

static void mapped_open(void) {
  const int file = open("/data/keys.map", O_RDWR | O_CREAT, 0644);
  require(!ftruncate(file, kMappedKeys * sizeof *mapped), "/data/keys.map");
  mapped = mmap(NULL, kMappedKeys * sizeof *mapped, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  require(mapped != MAP_FAILED, "mmap");
}

static void mapped_request(enum Request request, long key) {
  if (request == kPut) {
    for (long slot = key; !__sync_bool_compare_and_swap(&mapped[slot % kMappedKeys], 0, key);) ++slot;
    require(!msync(mapped, kMappedKeys * sizeof *mapped, MS_SYNC), "msync");
  }
  for (long slot = 0; request == kList && slot < kMappedKeys; ++slot)
    if (mapped[slot]) fprintf(client, "%ld ", mapped[slot]);
}

/* The application */

static const struct Store {
  const char* name;
  void (*open)(void);
  void (*sql)(const char*); /* or else `request` */
  void (*request)(enum Request, long);
} stores[] = {{"postgres", postgres_open, postgres_sql, NULL}, {"mariadb", mariadb_open, mariadb_sql, NULL},
              {"journal", journal_open, sqlite_sql, NULL},     {"wal", wal_open, sqlite_sql, NULL},
              {"redis", redis_open, NULL, redis_request},      {"mapped", mapped_open, NULL, mapped_request}},
    *store;

static void perform(enum Request request, long key) {
  char insert[64];
  snprintf(insert, sizeof insert, "insert into entries values (%ld)", key);
  if (store->sql)
    store->sql(request == kPut ? insert : request == kRead ? "select id from entries where id = 1" : "select id from entries");
  else
    store->request(request, key);
}

static int open_upload(long key, int flags, long content[kUploadWords]) {
  char path[64];
  for (int i = 0; i < kUploadWords; ++i) content[i] = key + i;
  snprintf(path, sizeof path, "/data/uploads/%ld", key);
  return open(path, flags, 0644);
}

static void upload(long key) {
  long content[kUploadWords];
  mkdir("/data/uploads", 0755);
  const int file = open_upload(key, O_WRONLY | O_CREAT, content);
  require(write(file, content, sizeof content) == sizeof content && !close(file), "upload");
  perform(kPut, key);
}

static void list_uploads(void) {
  DIR* folder = opendir("/data/uploads");
  for (struct dirent* entry; folder && (entry = readdir(folder));) {
    long expected[kUploadWords], found[kUploadWords];
    const int file = open_upload(atol(entry->d_name), O_RDONLY, expected);
    if (read(file, found, sizeof found) == sizeof found && !memcmp(found, expected, sizeof found)) fprintf(client, "%s ", entry->d_name);
    close(file);
  }
  if (folder) closedir(folder);
}

static long megabyte[(1 << 20) / sizeof(long)];

static void import(long megabytes) {
  const int file = open("/data/import", O_WRONLY | O_CREAT | O_TRUNC, 0644);
  for (unsigned long noise = getpid(); megabytes > 0; --megabytes) {
    for (size_t i = 0; i < sizeof megabyte / sizeof *megabyte; ++i) megabyte[i] = noise = noise * 6364136223846793005UL + 1;
    require(write(file, megabyte, sizeof megabyte) == sizeof megabyte, "import");
    /* No sync. It keeps the pages from piling up, behind which a commit on the same disk would wait without kith too. */
    sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
  }
  close(file);
}

static void download(void) {
  setsockopt(fileno(client), IPPROTO_TCP, TCP_CONGESTION, "cubic", 5); /* Debian's default, whatever this machine has */
  while (write(fileno(client), megabyte, sizeof megabyte) > 0) continue;
}

static void answer(const char* verb, long number, long milliseconds) {
  if (!strcmp(verb, "put")) {
    perform(kPut, number);
  } else if (!strcmp(verb, "ten")) {
    for (int i = 0; i < 10; ++i) perform(kPut, -10 * number - i);
  } else if (!strcmp(verb, "upload")) {
    upload(number);
  } else if (!strcmp(verb, "read") || !strcmp(verb, "keys")) {
    perform(verb[0] == 'r' ? kRead : kList, 0);
  } else if (!strcmp(verb, "uploads")) {
    list_uploads();
  } else if (!strcmp(verb, "batch")) {
    long count = 0;
    for (const double end = now() + milliseconds / 1e3; now() < end; ++count) perform(kPut, number + count);
    fprintf(client, "%ld ", count);
  } else if (!strcmp(verb, "import")) {
    import(number);
  } else {
    require(!strcmp(verb, "download"), "no such request");
    download();
  }
  fputs("ok\n", client);
  fflush(client);
}

static void converse(int peer) {
  FILE* requests = fdopen(dup(peer), "r");
  client = fdopen(peer, "w");
  set_option(peer, IPPROTO_TCP, TCP_NODELAY, kOn);
  store->open();
  if (store->sql) store->sql("create table if not exists entries (id bigint primary key)");
  for (char line[128]; fgets(line, sizeof line, requests);) {
    char verb[16] = "";
    long number = 0, milliseconds = 0;
    sscanf(line, "%15s %ld %ld", verb, &number, &milliseconds);
    answer(verb, number, milliseconds);
  }
  exit(0);
}

static void leave(int signal) {
  (void)signal;
  _exit(0);
}

static void serve(const char* name, int port) {
  for (size_t i = 0; i < sizeof stores / sizeof *stores; ++i)
    if (!strcmp(stores[i].name, name)) store = &stores[i];
  require(store != NULL, "no such store");
  const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
  const int listener = socket(AF_INET6, SOCK_STREAM, 0);
  set_option(listener, SOL_SOCKET, SO_REUSEADDR, kOn);
  require(!bind(listener, (const struct sockaddr*)&any, sizeof any) && !listen(listener, 128), "listen");
  signal(SIGTERM, leave);
  signal(SIGCHLD, SIG_IGN);
  for (;;) {
    const int peer = accept(listener, NULL, NULL);
    if (peer >= 0 && fork() == 0) close(listener), converse(peer);
    close(peer);
  }
}

/* The client */

static volatile sig_atomic_t stopped, asked_socket = -1;

static void stop(int signal) {
  stopped = signal;
  shutdown(asked_socket, SHUT_RD);
}

static void ask(const char* address, const char* port, const char* verb, long key, long rest_us) {
  FILE* server = dial(address, port);
  asked_socket = fileno(server);
  signal(SIGTERM, stop);
  srandom(key);
  if (rest_us) setlinebuf(stdout);
  for (; !stopped; ++key) {
    const double sent = now();
    dprintf(asked_socket, "%s %ld\n", verb, key);
    const int answered = fgets(message, sizeof message, server) && strchr(message, '\n');
    const int done = answered && strstr(message, "ok\n") && !strstr(message, "failed");
    printf("%s %ld %.6f %.6f\n", done ? "done" : answered ? "failed" : stopped ? "pending" : "broken", key, sent, now());
    if (answered && !done) fputs(message, stderr);
    if (!done) return;
    if (rest_us) usleep(rest_us / 2 + random() % rest_us); /* never in step with a timer */
  }
}

int main(int count, char** words) {
  signal(SIGPIPE, SIG_IGN);
  if (count >= 4 && !strcmp(words[1], "serve")) {
    database_host = words[4];
    serve(words[2], atoi(words[3]));
  }
  require(count == 7 && !strcmp(words[1], "ask"), "usage: teller serve STORE PORT [HOST] | ask ADDRESS PORT VERB KEY REST_US");
  ask(words[2], words[3], words[4], atol(words[5]), atol(words[6]));
}
