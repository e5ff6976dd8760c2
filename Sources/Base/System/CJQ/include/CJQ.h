// jq programs in a process of their own: libjq ends the process that it runs in when it meets a defect of its own or has no memory.
//
// The process is this program again, under the name `sluice-jq`; it never comes to `main`. It reads requests from a socket and
// answers each with one reply, in turn, and ends when the other end of the socket is closed. It looks for libjq itself.
#pragma once

#include <stdint.h>

enum {
    // The body is a program; the reply says whether it was compiled. Programs have the numbers 0, 1, 2 … in the order sent.
    SLUICE_JQ_COMPILE = 1,
    // The body is JSON text, for the program of that number.
    SLUICE_JQ_RUN = 2,
};

typedef struct {
    uint32_t kind;
    uint32_t program;
    // What a run may take of the processor's time.
    uint32_t microseconds;
    uint32_t length;
} sluice_jq_request;

enum {
    // The body of a run's reply is a JSON array of all results.
    SLUICE_JQ_DONE = 0,
    // The body says what is wrong, in words.
    SLUICE_JQ_FAILED = 1,
    // No body: more than 100,000 results or 64 MiB.
    SLUICE_JQ_TOO_MUCH = 2,
    // No body: the run took longer than it may.
    SLUICE_JQ_TOO_LONG = 3,
};

typedef struct {
    uint32_t status;
    // What the run took of the processor's time.
    uint32_t microseconds;
    uint32_t length;
} sluice_jq_reply;

// What the process exits with when libjq.so.1 is missing.
#define SLUICE_JQ_NO_LIBRARY 3

// Starts the process. Returns its number, which the caller waits for in the end, or an error's number as a negative one.
int sluice_jq_start_worker(int *socket);
