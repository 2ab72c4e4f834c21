/*
 * Makes syncs slow or makes them fail. Use it with LD_PRELOAD, and put the path of a control file in DISK_SHIM.
 * "delay MS" in that file delays each sync, "fail" makes it return EIO. An empty or missing file changes nothing.
 * "reads MS" delays each long read, and drops synced files from the page cache, where reads would pass this library.
 * "snapshots" holds the syncs of snapshots up, until the file says something else.
 * "without PATH" makes syncs return EIO while there is no such file.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { ORDER = 1024, LONG_READ = 128 << 10 };

static void read_order(char order[ORDER]) {
    const char *path = getenv("DISK_SHIM");
    int control = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (control >= 0) {
        ssize_t length = read(control, order, ORDER - 1);
        order[length > 0 ? length : 0] = 0;
        close(control);
    }
}

static void delay_if(const char *order, const char *pattern) {
    long milliseconds;
    if (sscanf(order, pattern, &milliseconds) == 1) {
        struct timespec pause = {milliseconds / 1000, milliseconds % 1000 * 1000000};
        nanosleep(&pause, nullptr);
    }
}

static bool is_snapshot(int fd) {
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const char *name = readlink(link, path, sizeof path - 1) > 0 ? strrchr(path, '/') : nullptr;
    return name && strstr(name, "snapshot");
}

static int sync_file(const char *name, int fd) {
    char order[ORDER] = "";
    read_order(order);
    while (strcmp(order, "snapshots") == 0 && is_snapshot(fd)) {
        usleep(50000);
        read_order(order);
    }
    delay_if(order, "delay %ld");
    bool is_gone = strncmp(order, "without ", 8) == 0 && access(order + 8, F_OK) != 0;
    if (is_gone || strncmp(order, "fail", 4) == 0) {
        errno = EIO;
        return -1;
    }
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    int result = real(fd);
    if (strncmp(order, "reads", 5) == 0) {
        posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    }
    return result;
}

int fsync(int fd) {
    return sync_file("fsync", fd);
}

int fdatasync(int fd) {
    return sync_file("fdatasync", fd);
}

ssize_t pread64(int fd, void *buffer, size_t length, off64_t offset) {
    if (length >= LONG_READ) {
        char order[ORDER] = "";
        read_order(order);
        delay_if(order, "reads %ld");
    }
    __typeof__(pread64) *real = dlsym(RTLD_NEXT, "pread64");
    return real(fd, buffer, length, offset);
}
