// A library for LD_PRELOAD that makes a read fail with EIO if it begins in the second sector of a regular file.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <unistd.h>

#define SECTOR_BYTES 4096

ssize_t read(int descriptor, void *buffer, size_t count) {
    ssize_t (*next)(int, void *, size_t) = dlsym(RTLD_NEXT, "read");
    if (lseek(descriptor, 0, SEEK_CUR) / SECTOR_BYTES == 1) {
        errno = EIO;
        return -1;
    }
    return next(descriptor, buffer, count);
}
