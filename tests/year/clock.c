/* A library for LD_PRELOAD that shifts the wall clock of a process, and separately its monotonic clock.
 *
 * All processes map the file CLOCK_FILE, which clock.py writes. It lists every jump, so that a file's modification time can be
 * given as the shifted clock showed it when the file was written.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
/* Declares `next`, the function that this library hides. It is looked up at the first call, which for an allocator such as
 * Valkey's jemalloc comes before any constructor. */
#define NEXT(name) static __typeof__(name) *next; if (!next) next = dlsym(RTLD_NEXT, #name)

static const volatile struct {
    int64_t skipped_ms, monotonic_ns, count;
    struct { int64_t real_ns, offset_ns; } jumps[];
} *shared;

__attribute__((constructor)) static void start(void) {
    int file = open(CLOCK_FILE, O_RDONLY | O_CLOEXEC);
    void *mapped = mmap(NULL, lseek(file, 0, SEEK_END), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    shared = mapped;
    /* ./board removes this variable, and Python reads it after this function has run. */
    setenv("PYTHONPATH", STARTUP_DIRECTORY, 1);
}

static int64_t nanoseconds(struct timespec moment) { return moment.tv_sec * SECOND + moment.tv_nsec; }

static struct timespec plus(struct timespec moment, int64_t offset_ns) {
    int64_t sum = nanoseconds(moment) + offset_ns;
    return (struct timespec){sum / SECOND, sum % SECOND};
}

static int64_t offset_at(int64_t real_ns) {
    for (int64_t index = shared ? shared->count - 1 : -1; index >= 0; index--)
        if (shared->jumps[index].real_ns <= real_ns) return shared->jumps[index].offset_ns;
    return 0;
}

static int64_t offset_of(clockid_t clock) {
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) return offset_at(INT64_MAX);
    return shared && (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE) ? shared->monotonic_ns : 0;
}

int clock_gettime(clockid_t clock, struct timespec *result) {
    NEXT(clock_gettime);
    int status = next(clock, result);
    if (status == 0) *result = plus(*result, offset_of(clock));
    return status;
}

static struct timespec now(void) {
    struct timespec result;
    clock_gettime(CLOCK_REALTIME, &result);
    return result;
}

int gettimeofday(struct timeval *result, void *zone) {
    struct timespec moment = now();
    *result = (struct timeval){moment.tv_sec, moment.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *result) { return result ? (*result = now().tv_sec) : now().tv_sec; }

/* A deadline as the kernel's clock has it. One from before a jump may lie before that clock's start, which the kernel refuses. */
static struct timespec unshifted(clockid_t clock, struct timespec deadline) {
    return nanoseconds(deadline) < offset_of(clock) ? (struct timespec){0} : plus(deadline, -offset_of(clock));
}
#define REAL(clock, deadline) (struct timespec[]){unshifted(clock, *deadline)}

/* librdkafka waits until a time of the wall clock. As in the kernel, the wait gets longer when that clock is set back. */
#define WAIT_UNTIL(deadline, timed_out) \
    for (;;) { \
        struct timespec real = plus(*deadline, -offset_of(CLOCK_REALTIME)); \
        int status = next(condition, mutex, &real); \
        if (status != timed_out || nanoseconds(now()) >= nanoseconds(*deadline)) return status; \
    }

int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *deadline) {
    NEXT(cnd_timedwait);
    WAIT_UNTIL(deadline, thrd_timedout)
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    NEXT(pthread_cond_timedwait);
    /* No call tells a condition's clock, but the monotonic one has not run for thirty years. */
    if (deadline->tv_sec < 1000000000) return next(condition, mutex, REAL(CLOCK_MONOTONIC, deadline));
    WAIT_UNTIL(deadline, ETIMEDOUT)
}

/* Python's locks and `time.sleep` wait until a time of the monotonic clock. */
int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *deadline) {
    NEXT(sem_clockwait);
    return next(semaphore, clock, REAL(clock, deadline));
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *until, struct timespec *left) {
    NEXT(clock_nanosleep);
    return next(clock, flags, flags & TIMER_ABSTIME ? REAL(clock, until) : until, left);
}

static int shift_modified(int status, struct stat64 *result) {
    if (status == 0) result->st_mtim = plus(result->st_mtim, offset_at(nanoseconds(result->st_mtim)));
    return status;
}

int stat64(const char *path, struct stat64 *result) {
    NEXT(stat64);
    return shift_modified(next(path, result), result);
}

int fstat64(int file, struct stat64 *result) {
    NEXT(fstat64);
    return shift_modified(next(file, result), result);
}
