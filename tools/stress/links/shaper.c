/* Carries IPv4 packets between the tun devices of hosts, as links to one switch would. Many kernels lack netem.
 *
 *     shaper CONTROL_FD QUEUE_S LOSS [TUN_FD BYTES_PER_S DELAY_S]...
 *
 * The address of a host ends in its number, from 1. A packet waits for the sender's uplink, travels for the delays of
 * both links, and waits for the receiver's downlink. A link drops what would wait for longer than QUEUE_S.
 */
#define _GNU_SOURCE
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS_MAX = 254, PACKETS_MAX = 1 << 20, READS_PER_TURN = 256, IP_HEADER_BYTES = 20, DESTINATION_LAST_BYTE = 19 };

/* Shared with network.py. cut_off: the number of a host whose packets vanish, or 0. */
typedef struct { int64_t cut_off, sent_bytes; } Control;
typedef struct { double bytes_per_s, delay_s, uplink_free_at, downlink_free_at; } Link;
typedef struct { double due_at; int size, to, is_on_downlink; unsigned char data[]; } Packet;

static volatile Control *control;
static double queue_s, loss;
static int hosts;
static Link links[HOSTS_MAX];
static struct pollfd tuns[HOSTS_MAX];
/* A binary heap by due_at, with its root at 1. */
static Packet *heap[PACKETS_MAX + 1];
static int packets;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void push(Packet *packet) {
    int at = ++packets;
    for (; at > 1 && heap[at / 2]->due_at > packet->due_at; at /= 2) heap[at] = heap[at / 2];
    heap[at] = packet;
}

static Packet *pop(void) {
    Packet *first = heap[1], *last = heap[packets--];
    int at = 1;
    for (int child; (child = 2 * at) <= packets; at = child) {
        if (child < packets && heap[child + 1]->due_at < heap[child]->due_at) child++;
        if (heap[child]->due_at >= last->due_at) break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    return first;
}

/* Queues a packet at one direction of a link. Returns when it begins to be sent, or 0 if the queue is full. */
static double enqueue(double *free_at, double arrives_at, double sending_s) {
    if (*free_at - arrives_at > queue_s) return 0;
    double begins_at = *free_at > arrives_at ? *free_at : arrives_at;
    *free_at = begins_at + sending_s;
    return begins_at;
}

static int is_cut_off(int host) { return control->cut_off == host + 1; }

static void send_up(int from, const unsigned char *data, int size, double time) {
    if (size < IP_HEADER_BYTES || data[0] >> 4 != 4 || packets == PACKETS_MAX) return;
    int to = data[DESTINATION_LAST_BYTE] - 1;
    Link *link = &links[from];
    if (to < 0 || to >= hosts || is_cut_off(from) || is_cut_off(to)) return;
    if (!enqueue(&link->uplink_free_at, time, size / link->bytes_per_s)) return;
    control->sent_bytes += size;
    Packet *packet = drand48() < loss ? NULL : malloc(sizeof *packet + size);
    if (!packet) return;
    *packet = (Packet){link->uplink_free_at + link->delay_s + links[to].delay_s, size, to, 0};
    memcpy(packet->data, data, size);
    push(packet);
}

/* The uplink has charged for sending the packet already, so an idle downlink adds no time. */
static void send_down(Packet *packet) {
    Link *link = &links[packet->to];
    if (!packet->is_on_downlink) {
        packet->is_on_downlink = 1;
        packet->due_at = enqueue(&link->downlink_free_at, packet->due_at, packet->size / link->bytes_per_s);
        if (packet->due_at) {
            push(packet);
            return;
        }
    } else if (!is_cut_off(packet->to)) {
        (void)!write(tuns[packet->to].fd, packet->data, packet->size);
    }
    free(packet);
}

static void take_turn(void) {
    double wait_s = packets ? heap[1]->due_at - now() : 0;
    if (wait_s < 0) wait_s = 0;
    struct timespec limit = {(time_t)wait_s, (wait_s - (time_t)wait_s) * 1e9};
    ppoll(tuns, hosts, packets ? &limit : NULL, NULL);
    double time = now();
    unsigned char data[2048];
    for (int host = 0; host < hosts; host++) {
        for (int reads = 0; tuns[host].revents && reads < READS_PER_TURN; reads++) {
            int size = read(tuns[host].fd, data, sizeof data);
            if (size <= 0) break;
            send_up(host, data, size, time);
        }
    }
    while (packets && heap[1]->due_at <= time) send_down(pop());
}

int main(int count, char **words) {
    hosts = (count - 4) / 3;
    if (hosts < 1 || hosts > HOSTS_MAX) return fputs("shaper: wrong arguments\n", stderr), 2;
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, atoi(words[1]), 0);
    if (control == MAP_FAILED) return perror("shaper"), 1;
    queue_s = atof(words[2]);
    loss = atof(words[3]);
    for (int host = 0; host < hosts; host++) {
        char **own = words + 4 + 3 * host;
        tuns[host] = (struct pollfd){.fd = atoi(own[0]), .events = POLLIN};
        links[host] = (Link){.bytes_per_s = atof(own[1]), .delay_s = atof(own[2])};
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_TIMERSLACK, 20000); /* ns; the default is as long as the delay of a LAN */
    for (;;) take_turn();
}
