/*
 * Adds latency to loopback connections. Prints "READY PORT" once it listens, and exits with its parent.
 *
 *     latency-proxy tcp TARGET_PORT DELAY_US
 *     latency-proxy http TARGET_PORT DELAY_US SLOW_ONE_IN SLOW_US SEED
 *
 * tcp   Delays every byte from the server, so each round trip takes DELAY_US longer. Pipelining still works.
 * http  Holds each request for DELAY_US, or for SLOW_US with a probability of 1 / SLOW_ONE_IN. A request is
 *       dropped if the client disconnects during that time. `GET /_counts` returns the number of requests and
 *       bytes by method, including dropped requests.
 *
 * The proxy shares a core with the brokers. It is written in C, because splice() forwards bytes without
 * copying them, and because Node's timers have a resolution of 1 ms.
 *
 * Invariants:
 * - Bytes are never changed or reordered, and the bandwidth is not limited.
 * - In http mode, the client does not pipeline. Its first bytes after a response start the next request.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define PIPE_BYTES (1 << 20)
#define CHUNK_BYTES (1 << 16)
#define MAX_DELAYED_CHUNKS 4096
#define COUNTS_REQUEST "GET /_counts "

enum method { GET, PUT, LIST, POST, DELETE, OTHER, METHODS };
static const char *const METHOD_NAMES[] = {"GET", "PUT", "LIST", "POST", "DELETE", "OTHER"};

struct link {
        int client, server;
        atomic_int responded, method;
};

static int is_http, target_port;
static int64_t delay_ns, slow_ns;
static uint64_t slow_one_in;
static atomic_ullong random_state, requests[METHODS], bytes[METHODS];

static void die(const char *what) {
        perror(what);
        exit(1);
}

static int64_t now_ns(void) {
        struct timespec t;
        clock_gettime(CLOCK_MONOTONIC, &t);
        return t.tv_sec * INT64_C(1000000000) + t.tv_nsec;
}

/* Returns whether one of the events occurred in time. A negative timeout waits forever. */
static int wait_for(int fd, short events, int64_t ns) {
        struct pollfd p = {fd, events, 0};
        struct timespec t = {ns / 1000000000, ns % 1000000000};
        return ppoll(&p, 1, ns < 0 ? NULL : &t, NULL) > 0;
}

/* SplitMix64. */
static uint64_t next_random(void) {
        uint64_t z = random_state += UINT64_C(0x9e3779b97f4a7c15);
        z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
        z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
        return z ^ (z >> 31);
}

static void send_counts(int fd) {
        char body[1024];
        int size = 0;
        for (int m = 0; m < METHODS; m++)
                size += sprintf(body + size, "%c\"%s\":{\"requests\":%llu,\"bytes\":%llu}", m ? ',' : '{',
                                METHOD_NAMES[m], requests[m], bytes[m]);
        dprintf(fd, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %d\r\n\r\n%s}", size + 1, body);
}

static enum method method_of(const char *line) {
        if (strstr(line, "list-type="))
                return LIST;
        for (int m = 0; m < OTHER; m++)
                if (strncmp(line, METHOD_NAMES[m], strlen(METHOD_NAMES[m])) == 0)
                        return m;
        return OTHER;
}

/* Counts and holds the request that is waiting in the client's socket. Returns whether to forward it. */
static int hold_request(struct link *link) {
        char line[2048] = {0};
        if (recv(link->client, line, sizeof(line) - 1, MSG_PEEK) <= 0)
                return 0;
        if (strncmp(line, COUNTS_REQUEST, strlen(COUNTS_REQUEST)) == 0) {
                recv(link->client, line, sizeof(line), 0);
                send_counts(link->client);
                return 0;
        }
        line[strcspn(line, "\r")] = 0;
        requests[link->method = method_of(line)]++;
        int64_t ns = slow_one_in > 0 && next_random() % slow_one_in == 0 ? slow_ns : delay_ns;
        return ns == 0 || !wait_for(link->client, POLLRDHUP, ns);
}

/* Forwards one direction. Returns 1 at the end of the stream, and 0 if the link has to be closed. */
static int forward(struct link *link, int from, int to) {
        int pipe_ends[2];
        ssize_t size = -1;
        if (pipe(pipe_ends) < 0)
                die("latency-proxy: pipe");
        fcntl(pipe_ends[0], F_SETPIPE_SZ, PIPE_BYTES);
        for (;;) {
                if (is_http && from == link->client) {
                        wait_for(from, POLLIN, -1);
                        if (atomic_exchange(&link->responded, 0) && !hold_request(link))
                                break;
                }
                if ((size = splice(from, NULL, pipe_ends[1], NULL, PIPE_BYTES, 0)) <= 0)
                        break;
                bytes[link->method] += size;
                if (from == link->server)
                        link->responded = 1;
                ssize_t sent;
                while (size > 0 && (sent = splice(pipe_ends[0], NULL, to, NULL, size, 0)) > 0)
                        size -= sent;
                if (size > 0)
                        break;
                size = -1;
        }
        close(pipe_ends[0]);
        close(pipe_ends[1]);
        return size == 0;
}

/* Like forward(), but delays every chunk. */
static int forward_delayed(int from, int to) {
        struct chunk {
                int64_t due;
                ssize_t size;
                char *data;
        } queue[MAX_DELAYED_CHUNKS];
        char buffer[CHUNK_BYTES];
        size_t head = 0, tail = 0;
        int reading = 1, failed = 0;
        while (reading || head < tail) {
                struct chunk *first = &queue[head % MAX_DELAYED_CHUNKS];
                int64_t left = head == tail ? -1 : first->due - now_ns();
                if (head < tail && left <= 0) {
                        if (failed || send(to, first->data, first->size, 0) != first->size)
                                failed = 1, reading = 0;
                        free(first->data);
                        head++;
                } else if (wait_for(reading && tail - head < MAX_DELAYED_CHUNKS ? from : -1, POLLIN, left)) {
                        ssize_t size = recv(from, buffer, sizeof(buffer), 0);
                        if ((reading = size > 0))
                                queue[tail++ % MAX_DELAYED_CHUNKS] =
                                    (struct chunk){now_ns() + delay_ns, size, memcpy(malloc(size), buffer, size)};
                }
        }
        return !failed;
}

static void finish(struct link *link, int to, int ended) {
        shutdown(to, SHUT_WR);
        if (ended)
                return;
        shutdown(link->client, SHUT_RDWR);
        shutdown(link->server, SHUT_RDWR);
}

static void *forward_responses(void *arg) {
        struct link *link = arg;
        int from = link->server, to = link->client;
        finish(link, to, is_http ? forward(link, from, to) : forward_delayed(from, to));
        return NULL;
}

static struct sockaddr_in loopback(int port) {
        return (struct sockaddr_in){AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
}

static void *serve(void *arg) {
        struct link link = {(int)(intptr_t)arg, socket(AF_INET, SOCK_STREAM, 0), 1, OTHER};
        struct sockaddr_in target = loopback(target_port);
        pthread_t responses;
        int on = 1;
        setsockopt(link.client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        setsockopt(link.server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        if (connect(link.server, (struct sockaddr *)&target, sizeof(target)) == 0 &&
            pthread_create(&responses, NULL, forward_responses, &link) == 0) {
                finish(&link, link.server, forward(&link, link.client, link.server));
                pthread_join(responses, NULL);
        }
        close(link.client);
        close(link.server);
        return NULL;
}

int main(int argc, char **argv) {
        is_http = argc == 7 && strcmp(argv[1], "http") == 0;
        if (!is_http && (argc != 4 || strcmp(argv[1], "tcp") != 0)) {
                fprintf(stderr, "usage: latency-proxy tcp|http TARGET_PORT DELAY_US [SLOW_ONE_IN SLOW_US SEED]\n");
                return 2;
        }
        target_port = atoi(argv[2]);
        delay_ns = atoll(argv[3]) * 1000;
        if (is_http)
                slow_one_in = atoll(argv[4]), slow_ns = atoll(argv[5]) * 1000, random_state = atoll(argv[6]);
        signal(SIGPIPE, SIG_IGN);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        prctl(PR_SET_TIMERSLACK, 1);
        /* Each connection needs six descriptors. */
        struct rlimit files;
        getrlimit(RLIMIT_NOFILE, &files);
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);

        int listener = socket(AF_INET, SOCK_STREAM, 0);
        struct sockaddr_in address = loopback(0);
        socklen_t size = sizeof(address);
        if (bind(listener, (struct sockaddr *)&address, size) < 0 || listen(listener, SOMAXCONN) < 0 ||
            getsockname(listener, (struct sockaddr *)&address, &size) < 0)
                die("latency-proxy: listen");
        printf("READY %d\n", ntohs(address.sin_port));
        fflush(stdout);
        for (;;) {
                pthread_t thread;
                int client = accept(listener, NULL, NULL);
                if (client < 0 || pthread_create(&thread, NULL, serve, (void *)(intptr_t)client) != 0)
                        die("latency-proxy: accept");
                pthread_detach(thread);
        }
}
