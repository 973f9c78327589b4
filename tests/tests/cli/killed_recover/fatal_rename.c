// Kills the process before the FATAL_NUMBER-th rename whose "FROM>TO" matches the pattern FATAL_RENAME.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

int rename(const char *from, const char *to) {
    static int count;
    char paths[2 * PATH_MAX];
    snprintf(paths, sizeof paths, "%s>%s", from, to);
    if (fnmatch(getenv("FATAL_RENAME"), paths, 0) == 0 && ++count == atoi(getenv("FATAL_NUMBER"))) {
        raise(SIGKILL);
    }

    int (*next)(const char *, const char *) = dlsym(RTLD_NEXT, "rename");
    return next(from, to);
}
