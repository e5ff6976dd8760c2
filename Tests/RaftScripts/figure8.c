#include "cluster.h"
#include "raft_scripts.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const char *play(struct cluster *cluster) {
    cluster_partition(cluster, ALL);
    if (!cluster_elect(cluster, 0)) return "(a) S0 is not elected";
    uint64_t first = raft_last_index(raft_fixture_get(&cluster->fixture, 0)) + 1;
    cluster_partition(cluster, S0 | S1);
    if (!cluster_propose(cluster, 0, 'X') || !cluster_spreads(cluster, 1, first)) return "(a) S1 does not get X";

    cluster_partition(cluster, S2 | S3 | S4);
    if (!cluster_elect(cluster, 4)) return "(b) S4 is not elected";
    cluster_partition(cluster, 0);
    if (!cluster_propose(cluster, 4, 'Y') || !cluster_spreads(cluster, 4, first)) return "(b) S4 does not take Y";

    cluster_partition(cluster, S0 | S1 | S2);
    if (!cluster_elect(cluster, 0)) return "(c) S0 is not elected again";
    if (!cluster_spreads(cluster, 2, first)) return "(c) S2 does not get X";
    // By now the older library has X on a majority, and has committed it.
    raft_fixture_step_until_elapsed(&cluster->fixture, 200);

    cluster_partition(cluster, S2 | S3 | S4);
    cluster_elect(cluster, 4);  // (d) in vain, if S2 has an entry of S0's last term
    raft_fixture_step_until_elapsed(&cluster->fixture, 2000);
    cluster_partition(cluster, ALL);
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
    struct cluster *cluster = cluster_open();
    const char *stuck = cluster ? play(cluster) : "the fixture can't be set up";
    if (stuck) say(what, size, "%s", stuck);
    int rv = stuck || compare(cluster, what, size) != 0;
    if (cluster) cluster_close(cluster);
    return rv;
}
