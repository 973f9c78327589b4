// A library for LD_PRELOAD that makes a query end at the worst moment: after the exit handlers of the program.
//
// The first read on a query's thread creates the file STALLED_FILE, and then waits for that moment.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

static atomic_int stalled_thread;
static sem_t exiting;

__attribute__((constructor)) static void prepare(void) {
    sem_init(&exiting, 0, 0);
}

ssize_t pread64(int descriptor, void *buffer, size_t count, off64_t offset) {
    char thread_name[16] = "";
    prctl(PR_GET_NAME, thread_name);
    int none = 0;
    if (strcmp(thread_name, "query") == 0 && atomic_compare_exchange_strong(&stalled_thread, &none, gettid())) {
        close(creat(getenv("STALLED_FILE"), 0600));
        while (sem_wait(&exiting) != 0) {
        }
    }

    ssize_t (*next)(int, void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pread64");
    return next(descriptor, buffer, count, offset);
}

__attribute__((destructor)) static void let_query_end(void) {
    sem_post(&exiting);
    while (stalled_thread != 0 && tgkill(getpid(), stalled_thread, 0) == 0) {
        sched_yield();
    }
}
