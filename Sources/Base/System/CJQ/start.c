#define _GNU_SOURCE
#include "CJQ.h"
#include "worker.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

static char worker_name[] = "sluice-jq";

// How long a reply may take in wall time, for a worker that is stopped. Its own timers limit its CPU time.
static const struct timeval reply_timeout = {.tv_sec = 10};

int sluice_jq_start_worker(int *socket) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return -errno;
    setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &reply_timeout, sizeof reply_timeout);
    setsockopt(ends[0], SOL_SOCKET, SO_SNDTIMEO, &reply_timeout, sizeof reply_timeout);

    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, ends[1], 0);
    posix_spawn_file_actions_addopen(&files, 1, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&files, 1, 2);
    posix_spawn_file_actions_addclosefrom_np(&files, 3);

    // A group of its own keeps a terminal's signals away, and lets both of its processes be ended at once.
    posix_spawnattr_t attributes;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);

    pid_t process = 0;
    char *arguments[] = {worker_name, NULL};
    // In the tarball, /proc/self/exe is the loader.
    const char *launcher = getenv("_SLUICE_COMMAND");
    int error = posix_spawn(&process, launcher ? launcher : "/proc/self/exe", &files, &attributes, arguments, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    close(ends[1]);
    if (error != 0) {
        close(ends[0]);
        return -error;
    }
    *socket = ends[0];
    return process;
}

// Runs before `main`, in every program that this is linked into. glibc hands constructors what `main` gets.
__attribute__((constructor)) static void become_worker(int count, char **arguments) {
    if (count == 1 && strcmp(arguments[0], worker_name) == 0) _exit(jq_worker(0));
}
