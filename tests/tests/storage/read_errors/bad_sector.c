// A library for LD_PRELOAD that makes all reads of one file fail with EIO.
//
// That file is the one of which BAD_FILE is a hard link, so a copy that takes its place is readable. If the file
// PASSING_FAULT exists, the first failure removes that link.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static int must_fail(int descriptor) {
    struct stat bad, opened;
    if (stat(getenv("BAD_FILE"), &bad) != 0 || fstat(descriptor, &opened) != 0) {
        return 0;
    }
    if (bad.st_dev != opened.st_dev || bad.st_ino != opened.st_ino) {
        return 0;
    }
    if (access(getenv("PASSING_FAULT"), F_OK) == 0) {
        unlink(getenv("BAD_FILE"));
    }
    errno = EIO;
    return 1;
}

ssize_t read(int descriptor, void *buffer, size_t count) {
    ssize_t (*next)(int, void *, size_t) = dlsym(RTLD_NEXT, "read");
    return must_fail(descriptor) ? -1 : next(descriptor, buffer, count);
}

ssize_t pread64(int descriptor, void *buffer, size_t count, off64_t offset) {
    ssize_t (*next)(int, void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pread64");
    return must_fail(descriptor) ? -1 : next(descriptor, buffer, count, offset);
}

ssize_t copy_file_range(int from, off64_t *from_offset, int to, off64_t *to_offset, size_t count, unsigned flags) {
    ssize_t (*next)(int, off64_t *, int, off64_t *, size_t, unsigned) = dlsym(RTLD_NEXT, "copy_file_range");
    return must_fail(from) ? -1 : next(from, from_offset, to, to_offset, count, flags);
}
