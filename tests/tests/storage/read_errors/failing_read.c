// A library for LD_PRELOAD that makes one read fail with EIO.
//
// It counts the reads of the files that match the pattern FAILING_FILES. The one with the number FAILING_READ fails if the
// file FAILURE_TOKEN exists, which it then removes.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#undef fread_unlocked

static int must_fail(int descriptor) {
    static atomic_int reads;
    char link[64];
    char path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) < 0 || fnmatch(getenv("FAILING_FILES"), path, 0) != 0) {
        return 0;
    }
    if (++reads != atoi(getenv("FAILING_READ")) || unlink(getenv("FAILURE_TOKEN")) != 0) {
        return 0;
    }
    errno = EIO;
    return 1;
}

// RocksDB reads its logs with this function.
size_t fread_unlocked(void *buffer, size_t size, size_t count, FILE *file) {
    size_t (*next)(void *, size_t, size_t, FILE *) = dlsym(RTLD_NEXT, "fread_unlocked");
    return must_fail(fileno(file)) ? 0 : next(buffer, size, count, file);
}

// And its table files with this one.
ssize_t pread(int descriptor, void *buffer, size_t count, off_t offset) {
    ssize_t (*next)(int, void *, size_t, off_t) = dlsym(RTLD_NEXT, "pread");
    return must_fail(descriptor) ? -1 : next(descriptor, buffer, count, offset);
}
