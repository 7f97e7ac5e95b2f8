/* The only program in the image of `./run chaos --import`.
     task serve      answers $APP on TCP and UDP port $PORT, by default 80
     task job CODE   exits with CODE once the test has read it and created /dev/shm/seen
     task check      a health check that passes */
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void end(int signal) {
  (void)signal;
  _exit(0);
}

static int bound(int type) {
  const char* port = getenv("PORT");
  struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port ? atoi(port) : 80)};
  int on = 1, fd = socket(AF_INET, type, 0);
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(fd, (struct sockaddr*)&at, sizeof at) || (type == SOCK_STREAM && listen(fd, 64)))
    perror("bind"), exit(1);
  return fd;
}

static void serve(const char* app) {
  struct pollfd open[] = {{bound(SOCK_STREAM), POLLIN, 0}, {bound(SOCK_DGRAM), POLLIN, 0}};
  for (;;) {
    struct sockaddr_in from;
    socklen_t size = sizeof from;
    char question[64];
    int peer;
    poll(open, 2, -1);
    if (open[0].revents && (peer = accept(open[0].fd, 0, 0)) >= 0) {
      send(peer, app, strlen(app), MSG_NOSIGNAL);
      close(peer);
    }
    if (open[1].revents &&
        recvfrom(open[1].fd, question, sizeof question, 0, (struct sockaddr*)&from, &size) >= 0)
      sendto(open[1].fd, app, strlen(app), 0, (struct sockaddr*)&from, size);
  }
}

int main(int argc, char** argv) {
  signal(SIGTERM, end);
  signal(SIGINT, end);
  if (argc == 2 && !strcmp(argv[1], "check")) return 0;
  if (argc == 2 && !strcmp(argv[1], "serve") && getenv("APP")) serve(getenv("APP"));
  if (argc != 3 || strcmp(argv[1], "job"))
    return fputs("usage: APP=NAME task serve | task job CODE | task check\n", stderr), 2;
  while (access("/dev/shm/seen", F_OK)) usleep(100000);
  return atoi(argv[2]);
}
