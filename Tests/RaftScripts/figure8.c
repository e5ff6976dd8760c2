#include "raft_scripts.h"

#if !__has_include(<raft.h>)
#error "libraft is missing. Run `make setup` once, then build again; or use `make build`, which does both."
#endif
#include <raft.h>
#include <raft/fixture.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SERVERS = 5, COMMANDS = 16, STEPS = 2000, PATIENCE = 10000 };

// What a server has applied, in its order.
struct history {
    uint64_t commands[COMMANDS];
    unsigned count;
};

struct cluster {
    struct raft_fixture fixture;
    struct raft_fsm machines[SERVERS];
    struct history histories[SERVERS];
};

static int apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result) {
    struct history *history = fsm->data;
    *result = NULL;
    if (history->count < COMMANDS) memcpy(&history->commands[history->count++], buffer->base, 8);
    return 0;
}

static int no_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count) {
    (void)fsm, (void)buffers, (void)count;
    return RAFT_BUSY;
}

static int no_restore(struct raft_fsm *fsm, struct raft_buffer *buffer) {
    (void)fsm, (void)buffer;
    return RAFT_CORRUPT;
}

// --- Steps -------------------------------------------------------------------------------------------------------------

// Connects servers of the same part (a bit each) and no others.
static void partition(struct cluster *cluster, unsigned part) {
    for (unsigned i = 0; i < SERVERS; i++) {
        for (unsigned j = 0; j < SERVERS; j++) {
            if (i == j) continue;
            bool together = (part >> i & 1) && (part >> j & 1);
            if (together) raft_fixture_reconnect(&cluster->fixture, i, j);
            else raft_fixture_disconnect(&cluster->fixture, i, j);
        }
    }
}

struct goal {
    unsigned server;
    uint64_t index;
};

static bool has_entry(struct raft_fixture *fixture, void *goal) {
    const struct goal *wanted = goal;
    return raft_last_index(raft_fixture_get(fixture, wanted->server)) >= wanted->index;
}

// Lets one server stand for election oftener than the others, which vote again once they have given their last leader up.
static bool elect(struct cluster *cluster, unsigned server) {
    for (unsigned step = 0; step < STEPS; step++) {
        for (unsigned i = 0; i < SERVERS; i++) {
            struct raft *raft = raft_fixture_get(&cluster->fixture, i);
            unsigned patience = (i == server ? 1 : 2) * raft->election_timeout;
            if (raft_state(raft) == RAFT_FOLLOWER) raft->follower_state.randomized_election_timeout = patience;
            if (raft_state(raft) == RAFT_CANDIDATE) raft->candidate_state.randomized_election_timeout = patience;
        }
        if (raft_state(raft_fixture_get(&cluster->fixture, server)) == RAFT_LEADER) return true;
        raft_fixture_step(&cluster->fixture);
    }
    return false;
}

static void applied(struct raft_apply *request, int status, void *result) {
    (void)status, (void)result;
    free(request);
}

static bool propose(struct cluster *cluster, unsigned server, uint64_t command) {
    struct raft_apply *request = calloc(1, sizeof *request);
    struct raft_buffer buffer = {raft_malloc(8), 8};
    if (!request || !buffer.base) return false;
    memcpy(buffer.base, &command, 8);
    return raft_apply(raft_fixture_get(&cluster->fixture, server), request, &buffer, 1, applied) == 0;
}

static bool spreads(struct cluster *cluster, unsigned server, uint64_t index) {
    struct goal goal = {server, index};
    return raft_fixture_step_until(&cluster->fixture, has_entry, &goal, PATIENCE);
}

// --- The script --------------------------------------------------------------------------------------------------------

enum { S0 = 1, S1 = 2, S2 = 4, S3 = 8, S4 = 16, ALL = 31 };

static const char *play(struct cluster *cluster) {
    partition(cluster, ALL);
    if (!elect(cluster, 0)) return "(a) S0 is not elected";
    uint64_t first = raft_last_index(raft_fixture_get(&cluster->fixture, 0)) + 1;
    partition(cluster, S0 | S1);
    if (!propose(cluster, 0, 'X') || !spreads(cluster, 1, first)) return "(a) S1 does not get X";

    partition(cluster, S2 | S3 | S4);
    if (!elect(cluster, 4)) return "(b) S4 is not elected";
    partition(cluster, 0);
    if (!propose(cluster, 4, 'Y') || !spreads(cluster, 4, first)) return "(b) S4 does not take Y";

    partition(cluster, S0 | S1 | S2);
    if (!elect(cluster, 0)) return "(c) S0 is not elected again";
    if (!spreads(cluster, 2, first)) return "(c) S2 does not get X";
    // By now the older library has X on a majority, and has committed it.
    raft_fixture_step_until_elapsed(&cluster->fixture, 200);

    partition(cluster, S2 | S3 | S4);
    elect(cluster, 4);  // (d) in vain, if S2 has an entry of S0's last term
    raft_fixture_step_until_elapsed(&cluster->fixture, 2000);
    partition(cluster, ALL);
    raft_fixture_step_until_elapsed(&cluster->fixture, 20000);
    return NULL;
}

static void say(char *what, size_t size, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(what, size, format, arguments);
    va_end(arguments);
}

static int compare(struct cluster *cluster, char *what, size_t size) {
    const struct history *first = &cluster->histories[0];
    if (first->count == 0) {
        say(what, size, "nothing was applied");
        return 1;
    }
    for (unsigned i = 0; i < SERVERS; i++) {
        const struct history *history = &cluster->histories[i];
        if (raft_state(raft_fixture_get(&cluster->fixture, i)) == RAFT_UNAVAILABLE) {
            say(what, size, "S%u has given up", i);
            return 1;
        }
        if (history->count != first->count || memcmp(history->commands, first->commands, 8 * first->count) != 0) {
            say(what, size, "S%u has applied %u commands, beginning with %c; S0 %u, beginning with %c", i,
                history->count, history->count ? (int)history->commands[0] : '-', first->count, (int)first->commands[0]);
            return 1;
        }
    }
    return 0;
}

int raft_play_figure_8(char *what, size_t size) {
    struct cluster *cluster = calloc(1, sizeof *cluster);
    struct raft_configuration configuration;
    const char *stuck = "the fixture can't be set up";
    if (!cluster || raft_fixture_init(&cluster->fixture) != 0) {
        free(cluster);
        say(what, size, "%s", stuck);
        return 1;
    }
    int rv = 0;
    for (unsigned i = 0; i < SERVERS && rv == 0; i++) {
        cluster->machines[i] = (struct raft_fsm){
            .version = 1, .data = &cluster->histories[i], .apply = apply, .snapshot = no_snapshot, .restore = no_restore};
        rv = raft_fixture_grow(&cluster->fixture, &cluster->machines[i]);
        if (rv == 0) raft_fixture_get(&cluster->fixture, i)->tracer = NULL;  // else each step is a line on standard error
    }
    if (rv == 0) rv = raft_fixture_configuration(&cluster->fixture, SERVERS, &configuration);
    if (rv == 0) {
        rv = raft_fixture_bootstrap(&cluster->fixture, &configuration);
        raft_configuration_close(&configuration);
    }
    if (rv == 0) rv = raft_fixture_start(&cluster->fixture);
    if (rv == 0) stuck = play(cluster);
    if (stuck) say(what, size, "%s", stuck);
    else rv = compare(cluster, what, size);
    raft_fixture_close(&cluster->fixture);
    free(cluster);
    return stuck || rv != 0;
}
