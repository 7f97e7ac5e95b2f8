/* Steady writes in place to a large file: busy create|write|check|download FILE

   `write` numbers its steps. Each step fills one block with its number, and is durable before the
   next begins. So the highest number determines the whole file, and `check` finds any block that
   a copy has missed or has taken at another instant. `write` checks first, and leaves a damaged
   file as it is.

   `download` writes 1 MB a second to random places of any file, and never syncs. */
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <unistd.h>

enum {
  kBlock = 4096,
  kWords = kBlock / 8,
  kBlocks = 6144,
  kStride = 2371 /* coprime to kBlocks */
};
enum { kStepUs = 200000, kPiece = 256 << 10, kPieceUs = 250000 };

static off_t place(uint64_t step) {
  return step * kStride % kBlocks * kBlock;
}

static int put(int file, uint64_t step) {
  uint64_t block[kWords];
  for (int i = 0; i < kWords; ++i) block[i] = step;
  return pwrite(file, block, kBlock, place(step)) == kBlock;
}

static void create(const char* path) {
  char draft[4096];
  snprintf(draft, sizeof draft, "%s.new", path);
  const int file = open(draft, O_WRONLY | O_CREAT, 0644);
  if (file < 0 || posix_fallocate(file, 0, kBlocks * kBlock)) errx(1, "cannot create %s", draft);
  for (uint64_t step = 1; step <= kBlocks; ++step)
    if (!put(file, step)) err(1, "%s", draft);
  if (fsync(file) || rename(draft, path)) err(1, "%s", path);
}

/* Returns the last step, or ends the program. */
static uint64_t check(int file) {
  uint64_t steps[kBlocks], block[kWords], last = kBlocks;
  flock(file, LOCK_EX);
  posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM); /* large folios would widen each later write */
  for (int i = 0; i < kBlocks; ++i) {
    if (pread(file, block, kBlock, (off_t)i * kBlock) != kBlock) errx(1, "cannot read block %d", i);
    if (memcmp(block, block + 1, kBlock - 8)) errx(1, "block %d is torn", i);
    steps[i] = block[0];
    if (steps[i] > last) last = steps[i];
  }
  flock(file, LOCK_UN);
  for (uint64_t step = last; step > last - kBlocks; --step) {
    const int i = place(step) / kBlock;
    if (steps[i] != step)
      errx(1, "block %d has step %" PRIu64 " instead of %" PRIu64 "; the last step is %" PRIu64, i,
           steps[i], step, last);
  }
  return last;
}

/* Repeats the last step first, because its writer may have ended before the sync. */
static void write_steps(int file) {
  for (uint64_t step = check(file);; usleep(kStepUs)) {
    flock(file, LOCK_EX);
    if (put(file, step) && !fdatasync(file)) ++step;
    flock(file, LOCK_UN);
  }
}

static void download(int file) {
  static uint64_t piece[kPiece / 8];
  const off_t pieces = lseek(file, 0, SEEK_END) / kPiece;
  if (pieces < 1) errx(1, "the file is smaller than one piece");
  for (;; usleep(kPieceUs))
    if (getrandom(piece, kPiece, 0) < 0 ||
        pwrite(file, piece, kPiece, piece[0] % pieces * kPiece) < 0)
      err(1, "download");
}

static int opened(const char* path, int flags) {
  const int file = open(path, flags);
  if (file < 0) err(1, "%s", path);
  return file;
}

int main(int argc, char** argv) {
  const char* verb = argc == 3 ? argv[1] : "";
  if (!strcmp(verb, "create")) {
    create(argv[2]);
  } else if (!strcmp(verb, "check")) {
    check(opened(argv[2], O_RDONLY));
  } else if (!strcmp(verb, "write")) {
    while (access(argv[2], F_OK)) usleep(kStepUs);
    write_steps(opened(argv[2], O_RDWR));
  } else if (!strcmp(verb, "download")) {
    download(opened(argv[2], O_WRONLY));
  } else {
    errx(2, "usage: busy create|write|check|download FILE");
  }
}
