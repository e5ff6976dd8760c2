#include "cluster.h"

#include <stdlib.h>
#include <string.h>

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

void cluster_partition(struct cluster *cluster, unsigned part) {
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

bool cluster_elect(struct cluster *cluster, unsigned server) {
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

bool cluster_propose(struct cluster *cluster, unsigned server, uint64_t command) {
    struct raft_apply *request = calloc(1, sizeof *request);
    struct raft_buffer buffer = {raft_malloc(8), 8};
    if (!request || !buffer.base) return false;
    memcpy(buffer.base, &command, 8);
    return raft_apply(raft_fixture_get(&cluster->fixture, server), request, &buffer, 1, applied) == 0;
}

bool cluster_spreads(struct cluster *cluster, unsigned server, uint64_t index) {
    struct goal goal = {server, index};
    return raft_fixture_step_until(&cluster->fixture, has_entry, &goal, PATIENCE);
}

struct cluster *cluster_open(void) {
    struct cluster *cluster = calloc(1, sizeof *cluster);
    struct raft_configuration configuration;
    if (!cluster || raft_fixture_init(&cluster->fixture) != 0) {
        free(cluster);
        return NULL;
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
    if (rv == 0) return cluster;
    cluster_close(cluster);
    return NULL;
}

void cluster_close(struct cluster *cluster) {
    raft_fixture_close(&cluster->fixture);
    free(cluster);
}
