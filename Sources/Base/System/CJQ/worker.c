// The process that runs jq programs, which are two: the keeper compiles them and forks the runner, which has them all and runs them.
// When libjq ends the runner, the keeper says so and forks another one, which takes a fraction of a millisecond; to begin anew would
// take many. They share the socket, and one of them alone reads it at a time.
#define _GNU_SOURCE
#include "worker.h"

#include "CJQ.h"
#include "library.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    program_limit = 64,
    result_limit = 100 * 1000,
    byte_limit = 64 << 20,
    memory_limit = 256 << 20,
    compile_microseconds = 1000 * 1000,
    // What libjq leaks is gone with the runner.
    runs_of_a_runner = 100 * 1000,
};

// What a runner exits with.
enum { socket_closed = 0, program_follows = 1, is_old = 2 };

// Text that grows; `memory_limit` is far above what it may hold.
static struct {
    char *bytes;
    size_t count, capacity;
} text;

static char *reserve(size_t count) {
    if (text.count + count > text.capacity) {
        text.capacity = (text.count + count) * 2;
        text.bytes = realloc(text.bytes, text.capacity);
        if (!text.bytes) abort();
    }
    return text.bytes + text.count;
}

static void append(const char *bytes, size_t count) {
    memcpy(reserve(count), bytes, count);
    text.count += count;
}

// Appends a string's characters or another value's JSON; frees it.
static void append_value(jv value, bool as_json) {
    jv string = as_json || jq.kind(value) != JV_STRING ? jq.dump(value, 0) : value;
    append(jq.characters(string), jq.byte_count(jq.copy(string)));
    jq.free(string);
}

static bool receive(int socket, void *bytes, size_t count) {
    return count == 0 || recv(socket, bytes, count, MSG_WAITALL) == (ssize_t)count;
}

// Sends the text along.
static bool reply(int socket, int status, long microseconds) {
    sluice_jq_reply head = {.status = status, .microseconds = microseconds, .length = text.count};
    if (send(socket, &head, sizeof head, MSG_NOSIGNAL | (text.count ? MSG_MORE : 0)) != sizeof head) return false;
    for (size_t sent = 0; sent < text.count;) {
        ssize_t count = send(socket, text.bytes + sent, text.count - sent, MSG_NOSIGNAL);
        if (count <= 0) return false;
        sent += count;
    }
    return true;
}

// The request's body becomes the text, with a NUL behind it.
static bool receive_body(int socket, const sluice_jq_request *request) {
    text.count = 0;
    char *body = reserve((size_t)request->length + 1);
    if (!receive(socket, body, request->length)) return false;
    body[request->length] = 0;
    text.count = request->length;
    return true;
}

static void limit_processor_time(long microseconds) {
    // Nobody catches the signal: it ends the process, whatever libjq is doing.
    struct itimerval limit = {.it_value = {microseconds / 1000000, microseconds % 1000000}};
    setitimer(ITIMER_PROF, &limit, NULL);
}

// ---- the runner

// The runner has one thread. The process's clock would not do: once a process timer has been set, Linux advances that clock only
// at ticks and context switches, so a short run would take no time.
static long processor_time(void) {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

// Replaces the JSON text by the results. Returns the reply's status.
static int run(jq_state *program) {
    jv input = jq.parse(text.bytes, text.count);
    text.count = 0;
    if (jq.kind(input) == JV_INVALID) {
        append_value(jq.message(input), false);
        return SLUICE_JQ_FAILED;
    }
    jq.start(program, input, 0);
    append("[", 1);
    for (int results = 0;; results++) {
        jv result = jq.next(program);
        if (jq.kind(result) == JV_INVALID) {
            append("]", 1);
            if (!jq.has_message(jq.copy(result))) return SLUICE_JQ_DONE;
            text.count = 0;
            append_value(jq.message(result), false);
            return SLUICE_JQ_FAILED;
        }
        if (results > 0) append(",", 1);
        append_value(result, true);
        if (results == result_limit || text.count > byte_limit) {
            text.count = 0;
            return SLUICE_JQ_TOO_MUCH;
        }
    }
}

static int runner(int socket, jq_state **programs, unsigned count) {
    sluice_jq_request request;
    for (int runs = 0; runs < runs_of_a_runner; runs++) {
        if (recv(socket, &request, sizeof request, MSG_PEEK | MSG_WAITALL) != sizeof request) return socket_closed;
        if (request.kind == SLUICE_JQ_COMPILE) return program_follows;
        if (!receive(socket, &request, sizeof request) || !receive_body(socket, &request)) return socket_closed;
        if (request.program >= count) return socket_closed;
        long start = processor_time();
        limit_processor_time(request.microseconds);
        int status = run(programs[request.program]);
        limit_processor_time(0);
        if (!reply(socket, status, processor_time() - start)) return socket_closed;
    }
    return is_old;
}

// ---- the keeper

// Before each program: neither files nor the end of the process are a program's business, and there is one input.
static const char prelude[] =
    "def modulemeta: error(\"modulemeta is not available\"); def halt: error(\"halt is not available\"); "
    "def halt_error: halt; def halt_error($code): halt; def input: error(\"there is no further input\"); def inputs: empty;\n";

static void keep_first_line(void *unused, jv message) {
    (void)unused;
    if (text.count > 0) {
        jq.free(message);
        return;
    }
    append_value(message, false);
    // What follows quotes the program, the prelude included.
    char *end = memchr(text.bytes, '\n', text.count);
    if (end) text.count = end - text.bytes;
}

static void drop(void *unused, jv message) {
    (void)unused;
    jq.free(message);
}

// Returns the program, or NULL with the reason as the text.
static jq_state *compile(void) {
    char *source = malloc(sizeof prelude + text.count);
    jq_state *program = jq.initialize();
    if (!source || !program) abort();
    memcpy(source, prelude, sizeof prelude - 1);
    memcpy(source + sizeof prelude - 1, text.bytes, text.count + 1);
    text.count = 0;
    jq.set_error_callback(program, keep_first_line, NULL);
    limit_processor_time(compile_microseconds);
    bool is_valid = jq.compile(program, source);
    limit_processor_time(0);
    free(source);
    // Errors of a run come with its results.
    jq.set_error_callback(program, drop, NULL);
    if (!is_valid) jq.teardown(&program);
    return program;
}

int jq_worker(int socket) {
    prctl(PR_SET_NAME, "sluice-jq");
    // Not `clearenv`, behind which jq would look at no list at all.
    static char *no_variables[] = {NULL};
    environ = no_variables;
    // A service manager may forbid to set limits; then its own hold.
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    setrlimit(RLIMIT_DATA, &(struct rlimit){memory_limit, memory_limit});
    if (!jq_load()) return SLUICE_JQ_NO_LIBRARY;

    const pid_t keeper = getpid();
    jq_state *programs[program_limit];
    unsigned count = 0;
    for (;;) {
        pid_t process = fork();
        if (process < 0) return 1;
        if (process == 0) {
            // Without the keeper nobody would answer for the runner's end.
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            _exit(getppid() == keeper ? runner(socket, programs, count) : socket_closed);
        }
        int status;
        if (waitpid(process, &status, 0) != process) return 1;
        text.count = 0;
        if (WIFSIGNALED(status)) {
            int signal = WTERMSIG(status);
            // Not libjq's doing: nobody knows how much of a reply was sent.
            if (signal == SIGKILL || signal == SIGTERM) return 1;
            if (signal != SIGPROF) {
                const char *name = strsignal(signal);
                append("the program ended jq: ", 22);
                append(name, strlen(name));
            }
            if (!reply(socket, signal == SIGPROF ? SLUICE_JQ_TOO_LONG : SLUICE_JQ_FAILED, 0)) return 0;
        } else if (WEXITSTATUS(status) == program_follows) {
            sluice_jq_request request;
            if (!receive(socket, &request, sizeof request) || !receive_body(socket, &request)) return 0;
            if (count == program_limit) return 1;
            jq_state *program = compile();
            if (program) programs[count++] = program;
            if (!reply(socket, program ? SLUICE_JQ_DONE : SLUICE_JQ_FAILED, 0)) return 0;
        } else if (WEXITSTATUS(status) != is_old) {
            return 0;
        }
    }
}
