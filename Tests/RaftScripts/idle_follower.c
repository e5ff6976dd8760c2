#include "cluster.h"
#include "raft_scripts.h"

static int play(struct cluster *cluster, unsigned pause) {
    struct raft_fixture *fixture = &cluster->fixture;
    if (!cluster_elect(cluster, 0) || !cluster_propose(cluster, 0, 'X')) return -1;
    raft_fixture_step_until_elapsed(fixture, 1000);
    // S1 misses a few heartbeats, and then answers again.
    cluster_partition(cluster, ALL & ~S1);
    raft_fixture_step_until_elapsed(fixture, 400);
    cluster_partition(cluster, ALL);
    raft_fixture_step_until_elapsed(fixture, pause);

    raft_time proposed = raft_fixture_time(fixture);
    if (!cluster_propose(cluster, 0, 'Y')) return -1;
    if (!cluster_spreads(cluster, 1, raft_last_index(raft_fixture_get(fixture, 0)))) return -1;
    return (int)(raft_fixture_time(fixture) - proposed);
}

int raft_play_idle_follower(unsigned pause) {
    struct cluster *cluster = cluster_open();
    if (!cluster) return -1;
    int delay = play(cluster, pause);
    cluster_close(cluster);
    return delay;
}
