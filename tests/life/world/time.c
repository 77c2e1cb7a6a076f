/* Loaded into a program, moves its time of day and its steady clock ahead, by the two numbers of seconds in the
   file that QUORATE_TEST_TIME names. Nodes count a cooling-off by the steady clock, and servers run their
   background work by it. The file is mapped, so that the test moves the time of a process that runs. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NEXT(name) \
    static __typeof__(name) *next; \
    if (!next) next = dlsym(RTLD_NEXT, #name)

static const int64_t none[2];
static const volatile int64_t *shifts = none;

__attribute__((constructor)) static void map(void) {
    int file = open(getenv("QUORATE_TEST_TIME"), O_RDONLY | O_CLOEXEC);
    void *at = mmap(NULL, sizeof none, PROT_READ, MAP_SHARED, file, 0);
    if (at == MAP_FAILED) abort();
    shifts = at;
    close(file);
}

static int64_t shift(clockid_t clock) {
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) return shifts[0];
    return clock == CLOCK_MONOTONIC ? shifts[1] : 0;
}

/* Converts a program's deadline to the kernel's time. */
static struct timespec unshifted(clockid_t clock, struct timespec deadline) {
    deadline.tv_sec -= shift(clock);
    if (deadline.tv_sec < 0) deadline.tv_sec = 0;
    return deadline;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    NEXT(clock_gettime);
    int failed = next(clock, now);
    if (!failed) now->tv_sec += shift(clock);
    return failed;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *left) {
    NEXT(clock_nanosleep);
    struct timespec own = flags & TIMER_ABSTIME ? unshifted(clock, *time) : *time;
    return next(clock, flags, &own, left);
}

/* Rust's condition variables wait with such a call. */
long syscall(long number, ...) {
    NEXT(syscall);
    long a[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && ((int)a[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && a[3]) {
        deadline = unshifted(a[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC, *(struct timespec *)a[3]);
        a[3] = (long)&deadline;
    }
    return next(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* A server that sleeps until its next timer sees within 40 ms that the time has moved. */
int epoll_wait(int poll, struct epoll_event *events, int most, int millis) {
    NEXT(epoll_wait);
    return next(poll, events, most, millis > 40 ? 40 : millis);
}
