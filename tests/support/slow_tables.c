// Preloaded into a process: holds its reads of RocksDB tables while the file $HOLD/pread exists, and its syncs of them
// while $HOLD/fdatasync exists. A held call creates $HOLD/waiting. Every sync of a table appends the table's size to
// $HOLD/synced.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int is_table(int fd) {
    char link[32], path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path);
    return length > 4 && !memcmp(path + length - 4, ".sst", 4);
}

static int open_signal(const char *name, int flags) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", getenv("HOLD"), name);
    return open(path, flags | O_CLOEXEC, 0600);
}

static void hold(const char *call) {
    for (int fd; (fd = open_signal(call, O_RDONLY)) >= 0; usleep(10000)) {
        close(fd);
        close(open_signal("waiting", O_WRONLY | O_CREAT));
    }
}

ssize_t pread(int fd, void *buffer, size_t size, off_t offset) {
    if (is_table(fd)) hold("pread");
    return ((ssize_t (*)(int, void *, size_t, off_t))dlsym(RTLD_NEXT, "pread"))(fd, buffer, size, offset);
}

int fdatasync(int fd) {
    struct stat status;
    if (is_table(fd) && !fstat(fd, &status)) {
        int log = open_signal("synced", O_WRONLY | O_CREAT | O_APPEND);
        dprintf(log, "%lld\n", (long long)status.st_size);
        close(log);
        hold("fdatasync");
    }
    return ((int (*)(int))dlsym(RTLD_NEXT, "fdatasync"))(fd);
}
