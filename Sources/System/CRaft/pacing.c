// Bounds what a leader has queued for each follower.
//
// While the library probes a follower, it sends the same 32 entries with every heartbeat, whether or not the last copy has
// left. A slow follower then reads each entry many times, and the leader's queue grows without limit. Raft tolerates lost
// messages, so this drops the repetitions.
#include "internal.h"

#include <stdlib.h>

enum {
    // Entries are sent again only when nothing is queued for the follower, and no sooner than this. It is well below the
    // election timeout, because these messages are also the follower's heartbeats.
    REPEAT_MILLISECONDS = 200,
    // A repetition ends with the entry that exceeds this size. Its answer ends the probing.
    REPEAT_BYTES = 1 << 20,
    // Heartbeats are dropped while so many messages are queued.
    MAX_QUEUED = 16,
};

struct paced_request {
    struct raft_io_send mine, *theirs;
    raft_io_send_cb done;
    struct craft_follower *follower;
    bool is_snapshot;
};

// NULL if every place is in use.
static struct craft_follower *find_follower(craft_node *node, raft_id id) {
    struct craft_follower *idle = NULL;
    for (struct craft_follower *follower = node->followers; follower < node->followers + CRAFT_MAX_FOLLOWERS; follower++) {
        if (follower->id == id) return follower;
        if (follower->queued == 0 && (!idle || follower->sent_at < idle->sent_at)) idle = follower;
    }
    if (idle) *idle = (struct craft_follower){.id = id};
    return idle;
}

// Removes the entries that the follower has been sent. False if the message is to be dropped.
static bool trim_entries(struct craft_follower *follower, struct raft_append_entries *args, uint64_t now) {
    if (follower->term != args->term) follower->sent_through = 0;
    follower->term = args->term;
    if (args->n_entries == 0) return follower->queued < MAX_QUEUED;

    bool is_step_back = args->prev_log_index < follower->asked_after;
    follower->asked_after = args->prev_log_index;
    if (args->prev_log_index < follower->sent_through) {
        uint64_t repeated = follower->sent_through - args->prev_log_index;
        if (follower->queued == 0 && now - follower->sent_at >= REPEAT_MILLISECONDS) {
            unsigned count = 0;
            for (size_t bytes = 0; count < args->n_entries && bytes < REPEAT_BYTES; count++) bytes += args->entries[count].buf.len;
            args->n_entries = count;
        } else if (repeated < args->n_entries) {
            args->prev_log_index += repeated;
            args->prev_log_term = args->entries[repeated - 1].term;
            args->entries += repeated;
            args->n_entries -= (unsigned)repeated;
            // These may follow entries that were lost, so they do not postpone the repetition.
            follower->sent_through = args->prev_log_index + args->n_entries;
            return true;
        } else {
            // The library looks for the end of a divergent log one entry at a time, and each step needs its answer.
            args->n_entries = 1;
            return is_step_back && follower->queued < MAX_QUEUED;
        }
    }
    follower->sent_through = args->prev_log_index + args->n_entries;
    follower->sent_at = now;
    return true;
}

static void dequeue(struct paced_request *request, int status) {
    request->follower->queued--;
    if (request->is_snapshot) request->follower->has_snapshot = false;
    if (status != 0) request->follower->sent_through = 0;
}

static void paced_sent(struct raft_io_send *mine, int status) {
    struct paced_request *request = (struct paced_request *)mine;
    dequeue(request, status);
    request->done(request->theirs, status);
    free(request);
}

int craft_send_paced(craft_node *node, struct raft_io_send *theirs, struct raft_message *message, raft_io_send_cb done) {
    struct craft_follower *follower = find_follower(node, message->server_id);
    if (!follower) return RAFT_BUSY;
    bool is_snapshot = message->type == RAFT_INSTALL_SNAPSHOT;
    if (is_snapshot ? follower->has_snapshot : !trim_entries(follower, &message->append_entries, uv_now(&node->loop)))
        return RAFT_BUSY;

    struct paced_request *request = calloc(1, sizeof *request);
    if (!request) return RAFT_NOMEM;
    *request = (struct paced_request){.theirs = theirs, .done = done, .follower = follower, .is_snapshot = is_snapshot};
    follower->queued++;
    follower->has_snapshot |= is_snapshot;
    int rv = node->original.send(&node->io, &request->mine, message, paced_sent);
    if (rv != 0) {
        dequeue(request, rv);
        free(request);
    }
    return rv;
}
