/* A library for LD_PRELOAD that makes every fsync, fdatasync, syncfs and msync slower, and can list the calls.
 *
 * All processes map the file CONTROL_FILE, which slow_disk.py writes. Each line of CALLS_FILE is a process id and a path.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
/* Declares `next`, the function that this library hides. */
#define NEXT(name) static __typeof__(name) *next; if (!next) next = dlsym(RTLD_NEXT, #name)

static const volatile struct { int64_t delay_ns, lists_calls; } *control;

__attribute__((constructor)) static void map_control_file(void) {
    int file = open(CONTROL_FILE, O_RDONLY);
    control = mmap(NULL, sizeof *control, PROT_READ, MAP_SHARED, file, 0);
    if (control == MAP_FAILED) abort();
    close(file);
}

static void list_call(int descriptor) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path - 1);
    /* The file is opened for each call, because a server may close all descriptors that it does not know. */
    int file = open(CALLS_FILE, O_WRONLY | O_APPEND | O_CLOEXEC);
    dprintf(file, "%d %s\n", getpid(), length < 0 ? "memory" : path);
    close(file);
}

/* The delay comes before the real call, so that the caller sees the errno of that. */
static void before_sync(int descriptor) {
    int64_t delay_ns = control->delay_ns;
    struct timespec left = {delay_ns / SECOND, delay_ns % SECOND};
    if (control->lists_calls) list_call(descriptor);
    while (delay_ns && nanosleep(&left, &left) && errno == EINTR) {}
}

int fsync(int descriptor) { NEXT(fsync); before_sync(descriptor); return next(descriptor); }
int fdatasync(int descriptor) { NEXT(fdatasync); before_sync(descriptor); return next(descriptor); }
int syncfs(int descriptor) { NEXT(syncfs); before_sync(descriptor); return next(descriptor); }
int msync(void *start, size_t length, int flags) { NEXT(msync); before_sync(-1); return next(start, length, flags); }

/* A board gives its processes only the variables of an allow list, so every new program gets this library again here. */
int execve(const char *path, char *const arguments[], char *const variables[]) {
    NEXT(execve);
    size_t count = 0;
    while (variables[count]) count++;
    char *with_library[count + 2];
    with_library[0] = "LD_PRELOAD=" LIBRARY_FILE;
    for (size_t index = 0; index <= count; index++) with_library[index + 1] = variables[index];
    return next(path, arguments, with_library);
}
