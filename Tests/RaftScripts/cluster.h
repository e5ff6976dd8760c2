// A cluster in the library's fixture, and the steps that scripts take on it.
#ifndef SLUICE_RAFT_SCRIPTS_CLUSTER_H
#define SLUICE_RAFT_SCRIPTS_CLUSTER_H

#if !__has_include(<raft.h>)
#error "libraft is missing. Run `make setup` once, then build again; or use `make build`, which does both."
#endif
#include <raft.h>
#include <raft/fixture.h>
#include <stdbool.h>
#include <stdint.h>

enum { SERVERS = 5, COMMANDS = 16, STEPS = 2000, PATIENCE = 10000 };
enum { S0 = 1, S1 = 2, S2 = 4, S3 = 8, S4 = 16, ALL = 31 };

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

// NULL if the fixture cannot be set up.
struct cluster *cluster_open(void);
void cluster_close(struct cluster *cluster);

// Connects servers of the same part (a bit each) and no others.
void cluster_partition(struct cluster *cluster, unsigned part);
// Lets one server stand for election oftener than the others, which vote again once they have given their last leader up.
bool cluster_elect(struct cluster *cluster, unsigned server);
bool cluster_propose(struct cluster *cluster, unsigned server, uint64_t command);
// Runs until the server has that entry.
bool cluster_spreads(struct cluster *cluster, unsigned server, uint64_t index);

#endif
