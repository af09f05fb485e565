/* Serves a disk image as a FUSE file that is as slow as a hard disk.
 *
 *     hard_disk IMAGE FILE_TO_MOUNT_ON CONTROL_FD
 *
 * One head serves requests in order of arrival. A short gap ahead passes under it; any other jump, or a flush, costs
 * SEEK_NS. Prints a line when the file is mounted, and runs until it is killed.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { SEEK_NS = 8000000, MB_PER_S = 150, SLACK_NS = 1000000, NS_PER_S = 1000000000, REQUEST_BYTES_MAX = 1 << 20 };

/* Shared with disk.py. The counters run without delays too. */
typedef struct { int64_t has_delays, reads, read_bytes, writes, written_bytes, flushes, seeks, busy_ns; } Control;

static volatile Control *control;
static struct { struct fuse_in_header header; char body[REQUEST_BYTES_MAX + 8192]; } request;
static int64_t head, arrived_ns, free_at_ns;
static int fuse, image;

static void fail(const char *what) {
    perror(what);
    exit(1);
}

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * NS_PER_S + now.tv_nsec;
}

static void spend(int64_t ns) {
    control->busy_ns += ns;
    if (!control->has_delays) return;
    /* The slack hides this program's own round trips. */
    free_at_ns = (arrived_ns - free_at_ns < SLACK_NS ? free_at_ns : arrived_ns) + ns;
    struct timespec until = {free_at_ns / NS_PER_S, free_at_ns % NS_PER_S};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
}

static void transfer(int64_t offset, int64_t size) {
    int64_t gap_ns = (offset - head) * 1000 / MB_PER_S;
    if (offset < head || gap_ns > SEEK_NS) {
        gap_ns = SEEK_NS;
        control->seeks++;
    }
    head = offset + size;
    spend(gap_ns + size * 1000 / MB_PER_S);
}

static void reply(int error, void *body, size_t size) {
    struct fuse_out_header header = {sizeof header + size, -error, request.header.unique};
    struct iovec parts[] = {{&header, sizeof header}, {body, size}};
    if (writev(fuse, parts, 2) < 0 && errno != ENOENT) fail("reply");
}

#define REPLY(type, ...) reply(0, &(struct type){__VA_ARGS__}, sizeof(struct type))

static void serve_read(const struct fuse_read_in *asked) {
    static char data[REQUEST_BYTES_MAX];
    ssize_t size = pread(image, data, asked->size, asked->offset);
    if (size < 0) fail("reading the image");
    control->reads++;
    control->read_bytes += size;
    transfer(asked->offset, size);
    reply(0, data, size);
}

static void serve_write(const struct fuse_write_in *asked) {
    ssize_t size = pwrite(image, asked + 1, asked->size, asked->offset);
    if (size < 0) fail("writing the image");
    control->writes++;
    control->written_bytes += size;
    transfer(asked->offset, size);
    REPLY(fuse_write_out, .size = size);
}

static void serve(void) {
    switch (request.header.opcode) {
    case FUSE_INIT:
        REPLY(fuse_init_out, .major = 7, .minor = 31, .flags = FUSE_BIG_WRITES | FUSE_MAX_PAGES,
              .max_write = REQUEST_BYTES_MAX, .max_pages = REQUEST_BYTES_MAX / getpagesize());
        break;
    case FUSE_GETATTR:
        REPLY(fuse_attr_out, .attr_valid = 86400,
              .attr = {.ino = 1, .size = lseek(image, 0, SEEK_END), .mode = S_IFREG | 0600, .nlink = 1});
        break;
    case FUSE_OPEN: REPLY(fuse_open_out, .open_flags = FOPEN_DIRECT_IO); break;
    case FUSE_STATFS: REPLY(fuse_statfs_out, .st.bsize = 4096); break;
    case FUSE_READ: serve_read((void *)request.body); break;
    case FUSE_WRITE: serve_write((void *)request.body); break;
    case FUSE_FSYNC:
        control->flushes++;
        spend(SEEK_NS);
        reply(0, NULL, 0);
        break;
    case FUSE_FLUSH: case FUSE_RELEASE: case FUSE_DESTROY: reply(0, NULL, 0); break;
    case FUSE_FORGET: case FUSE_BATCH_FORGET: case FUSE_INTERRUPT: break;
    default: reply(ENOSYS, NULL, 0);
    }
}

int main(int count, char **words) {
    if (count != 4) return fputs("usage: hard_disk IMAGE FILE_TO_MOUNT_ON CONTROL_FD\n", stderr), 2;
    if ((image = open(words[1], O_RDWR)) < 0) fail(words[1]);
    if ((fuse = open("/dev/fuse", O_RDWR)) < 0) fail("/dev/fuse");
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, atoi(words[3]), 0);
    if (control == MAP_FAILED) fail("CONTROL_FD");
    char options[99];
    snprintf(options, sizeof options, "fd=%d,rootmode=100000,user_id=0,group_id=0", fuse);
    if (mount("hard_disk", words[2], "fuse", 0, options)) fail(words[2]);
    prctl(PR_SET_TIMERSLACK, 1);
    puts("mounted");
    fflush(stdout);
    for (;;) {
        if (read(fuse, &request, sizeof request) >= 0) {
            arrived_ns = now_ns();
            serve();
        } else if (errno != EINTR && errno != ENOENT) {
            fail("/dev/fuse");
        }
    }
}
