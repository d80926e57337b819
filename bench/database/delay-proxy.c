// A loopback TCP proxy that delays each direction. It prints its port, and exits when its standard input closes.
//   delay-proxy <upstream port> <delay in ns>
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL

// All chunks have the same delay, so one queue keeps them in order. An empty chunk is the end of its stream.
static struct chunk {
  struct chunk *next;
  long long due;
  int to, size;
  char bytes[];
} *first, **last = &first;
static int sockets, peer[65536], has_ended[65536];

static long long now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND + time.tv_nsec;
}

static void watch(int fd) {
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  epoll_ctl(sockets, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}});
}

// If the upstream refuses the connection, its first read fails, which ends the client's stream.
static void connect_client(int client, struct sockaddr_in *address) {
  int upstream = socket(AF_INET, SOCK_STREAM, 0);
  if (client < 0 || upstream < 0) perror("delay-proxy"), exit(1);

  connect(upstream, (void *)address, sizeof *address);
  peer[client] = upstream;
  peer[upstream] = client;
  has_ended[client] = has_ended[upstream] = 0;
  watch(client);
  watch(upstream);
}

static void receive(int fd, long long due) {
  static char buffer[65536];
  int size = read(fd, buffer, sizeof buffer);
  if (size <= 0) {
    size = 0;
    epoll_ctl(sockets, EPOLL_CTL_DEL, fd, NULL);
  }

  struct chunk *chunk = *last = malloc(sizeof *chunk + size);
  *chunk = (struct chunk){NULL, due, peer[fd], size};
  memcpy(chunk->bytes, buffer, size);
  last = &chunk->next;
}

static void send_first(void) {
  struct chunk *chunk = first;
  if (!(first = chunk->next)) last = &first;

  if (chunk->size > 0) {
    send(chunk->to, chunk->bytes, chunk->size, MSG_NOSIGNAL);
  } else if (has_ended[peer[chunk->to]]) {
    close(peer[chunk->to]);
    close(chunk->to);
  } else {
    has_ended[chunk->to] = 1;
    shutdown(chunk->to, SHUT_WR);
  }
  free(chunk);
}

int main(int argc, char **argv) {
  struct sockaddr_in own = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}}, upstream = own;
  upstream.sin_port = htons(atoi(argv[1]));
  long long delay = atoll(argv[2]);
  // By default, Linux may fire a timer 50 µs late.
  prctl(PR_SET_TIMERSLACK, 1);

  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (void *)&own, sizeof own) || listen(listener, 500)) perror("delay-proxy"), exit(1);
  getsockname(listener, (void *)&own, &(socklen_t){sizeof own});
  sockets = epoll_create1(0);
  watch(listener);
  watch(STDIN_FILENO);
  printf("%d", ntohs(own.sin_port));
  fflush(stdout);

  for (struct epoll_event events[64];;) {
    // The timeout of epoll_wait() counts whole milliseconds, and that of ppoll() nanoseconds.
    long long left = first ? first->due - now() : SECOND;
    if (left > 0) ppoll(&(struct pollfd){sockets, POLLIN}, 1, &(struct timespec){left / SECOND, left % SECOND}, NULL);

    for (int n = epoll_wait(sockets, events, 64, 0); n-- > 0;) {
      int fd = events[n].data.fd;
      if (fd == STDIN_FILENO) return 0;
      if (fd == listener) connect_client(accept(listener, NULL, NULL), &upstream);
      else receive(fd, now() + delay);
    }
    while (first && first->due <= now()) send_first();
  }
}
