/* Accounts in LMDB: accounts FOLDER [mapped]. With `mapped`, LMDB stores through its memory map.

   It answers each line of its input:
     fill N    creates N accounts
     commit    adds 1 to two random accounts, and prints the number of that commit
     last      prints the number of the last commit
     check     reads every page, and prints the number of accounts and their sum */
#include <err.h>
#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MUST(call)                                          \
  do {                                                      \
    const int code = (call);                                \
    if (code) errx(1, "%s: %s", #call, mdb_strerror(code)); \
  } while (0)

enum { kCommits = 0 /* the ID of the row that counts them */, kBatch = 10000, kSpare = 8 << 20 };

typedef struct {
  size_t balance;
  char filler[1000];
} Row;

static MDB_env* env;
static MDB_txn* txn;
static MDB_dbi table;

static void begin(unsigned flags) {
  MUST(mdb_txn_begin(env, NULL, flags, &txn));
  MUST(mdb_dbi_open(txn, NULL, MDB_INTEGERKEY, &table));
}

static Row row_of(size_t id, size_t balance) {
  Row row = {.balance = balance};
  memset(row.filler, 'a' + id % 26, sizeof row.filler);
  return row;
}

static void put(size_t id, size_t balance, unsigned flags) {
  Row row = row_of(id, balance);
  MDB_val key = {sizeof id, &id}, value = {sizeof row, &row};
  MUST(mdb_put(txn, table, &key, &value, flags));
}

static size_t get(size_t id) {
  MDB_val key = {sizeof id, &id}, value;
  MUST(mdb_get(txn, table, &key, &value));
  Row row = row_of(id, 0);
  memcpy(&row.balance, value.mv_data, sizeof row.balance);
  if (value.mv_size != sizeof row || memcmp(&row, value.mv_data, sizeof row))
    errx(1, "account %zu is damaged", id);
  return row.balance;
}

static size_t accounts(void) {
  MDB_stat stat;
  MUST(mdb_stat(txn, table, &stat));
  return stat.ms_entries - 1;
}

static void fill(size_t count) {
  MUST(mdb_env_set_mapsize(env, (count / 3 + count / 100) * 4096 + kSpare)); /* three to a page */
  for (size_t id = 0; id <= count;) {
    begin(0);
    for (int i = 0; i < kBatch && id <= count; ++i) put(id++, 0, MDB_APPEND);
    MUST(mdb_txn_commit(txn));
  }
}

static void commit(void) {
  begin(0);
  const size_t number = get(kCommits) + 1;
  put(kCommits, number, 0);
  for (int i = 0; i < 2; ++i) {
    const size_t id = arc4random_uniform(accounts()) + 1;
    put(id, get(id) + 1, 0);
  }
  MUST(mdb_txn_commit(txn));
  printf("%zu\n", number);
}

static void last(void) {
  begin(MDB_RDONLY);
  printf("%zu\n", get(kCommits));
  mdb_txn_abort(txn);
}

/* LMDB has no checker, but a compacting copy fails unless the tree and the free list add up. */
static void check(void) {
  const int nowhere = open("/dev/null", O_WRONLY);
  MUST(mdb_env_copyfd2(env, nowhere, MDB_CP_COMPACT));
  close(nowhere);
  begin(MDB_RDONLY);
  size_t sum = 0;
  for (size_t id = accounts(); id > 0; --id) sum += get(id);
  printf("%zu %zu\n", accounts(), sum);
  mdb_txn_abort(txn);
}

int main(int argc, char** argv) {
  if (argc < 2) errx(2, "usage: accounts FOLDER [mapped]");
  MUST(mdb_env_create(&env));
  MUST(mdb_env_open(env, argv[1], MDB_NORDAHEAD | (argc > 2 ? MDB_WRITEMAP : 0), 0644));
  for (char line[64]; fgets(line, sizeof line, stdin); fflush(stdout)) {
    size_t count;
    line[strcspn(line, ";\n")] = 0;
    if (sscanf(line, "fill %zu", &count) == 1)
      fill(count);
    else if (!strcmp(line, "commit"))
      commit();
    else if (!strcmp(line, "last"))
      last();
    else if (!strcmp(line, "check"))
      check();
    else
      errx(2, "'%s' is no command", line);
  }
  mdb_env_close(env);
}
