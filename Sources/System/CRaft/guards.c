// What stands between libraft and its own files and messages. `struct raft_io` is ours after raft_uv_init, so its methods are
// wrapped here; each wrapper says which defect of 0.22 it keeps away. Debian builds the library without assertions: a broken
// invariant does not stop it, it goes on.
#include "internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static craft_node *node_of(struct raft_io *io) {
    return (craft_node *)((char *)io - offsetof(craft_node, io));
}

// --- Loading -----------------------------------------------------------------------------------------------------------

// What was loaded is left allocated: the caller does not start, and the library offers no way to release it.
static int refuse_to_load(craft_node *node, int result) {
    node->start_problem = result;
    strncpy(node->io.errmsg, node->problem, sizeof node->io.errmsg - 1);
    return RAFT_CORRUPT;
}

// The library drops everything behind a damaged batch of an open segment, without a word, and takes an emptied directory for
// a new one. A member that has acknowledged those entries must not vote without them.
static int guard_load(
    struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot, raft_index *start_index,
    struct raft_entry **entries, size_t *count) {
    craft_node *node = node_of(io);
    int rv = node->original.load(io, term, voted_for, snapshot, start_index, entries, count);
    // A segment that was cut.
    if (rv == RAFT_IOERR && (strstr(io->errmsg, "short read") || strstr(io->errmsg, "file has only"))) rv = RAFT_CORRUPT;
    if (rv != 0) return rv;

    rv = craft_check_ballot(node->directory, *term, *voted_for, node->problem);
    if (rv != CRAFT_OK) return refuse_to_load(node, rv);
    raft_index last = *start_index + *count - 1;
    uint64_t known = node->applied_index;
    if (node->has_taken_part && *term == 0) {
        craft_say(node->problem, "the Raft log is missing, but this member has taken part in a cluster");
    } else if (known > last) {
        craft_say(
            node->problem, "the Raft log ends at entry %llu, but entries up to %llu have been applied here: some are missing",
            last, (unsigned long long)known);
    } else if (
        known != 0 && known >= *start_index && (*entries)[known - *start_index].term != node->applied_term) {
        craft_say(
            node->problem, "entry %llu of the Raft log has term %llu, but the one applied here had term %llu",
            (unsigned long long)known, (*entries)[known - *start_index].term, (unsigned long long)node->applied_term);
    } else if (*count > 0 && (*entries)[*count - 1].term > *term) {
        craft_say(
            node->problem, "the Raft log ends in term %llu, but metadata1 and metadata2 record no term after %llu",
            (*entries)[*count - 1].term, *term);
    } else {
        return 0;
    }
    return refuse_to_load(node, CRAFT_MISSING_ENTRIES);
}

// --- Receiving ---------------------------------------------------------------------------------------------------------

static void drop_message(struct raft_message *message) {
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        raft_configuration_close(&message->install_snapshot.conf);
        raft_free(message->install_snapshot.data.base);
    } else if (message->type == RAFT_APPEND_ENTRIES && message->append_entries.n_entries > 0) {
        raft_free(message->append_entries.entries[0].batch);
        raft_free(message->append_entries.entries);
    }
}

// Remembers how far the leader's log is committed: a restarted member is current when it has applied that.
static void note_leader(craft_node *node, const struct raft_append_entries *args) {
    if (args->term < node->heard_term) return;
    if (args->term > node->heard_term) {
        node->heard_term = args->term;
        node->heard_commit = 0;
        node->term_start = 0;
        node->heard_all = false;
    }
    if (node->term_start == 0) {
        for (unsigned i = 0; i < args->n_entries; i++) {
            if (args->entries[i].term != args->term) continue;
            node->term_start = args->prev_log_index + 1 + i;
            break;
        }
    }
    if (args->leader_commit > node->heard_commit) node->heard_commit = args->leader_commit;
    if (args->n_entries == 0 && args->prev_log_index == args->leader_commit) node->heard_all = true;
}

// Finds a follower whose disk has lost what it acknowledged to this leader, as a restored backup has. The library takes its own
// notes for the truth, so that it would never send those entries again.
static void note_follower(craft_node *node, raft_id id, const struct raft_append_entries_result *result) {
    raft_index match;
    if (node->closing || raft_state(&node->raft) != RAFT_LEADER || result->term != node->raft.current_term) return;
    // Who installs a snapshot says 0 until it is done.
    bool says = result->rejected != 0 || result->last_log_index != 0;
    bool forgot = says && raft_match_index(&node->raft, id, &match) == 0 && result->last_log_index < match;
    if (!forgot) {
        if (node->forgetful == id) node->forgetful_answers = 0;
        return;
    }
    if (node->forgetful != id || node->forgetful_term != result->term) node->forgetful_answers = 0;
    node->forgetful_term = result->term;
    if (node->forgetful_answers == 0) node->forgetful_since = uv_now(&node->loop);
    node->forgetful = id;
    if (node->forgetful_answers < CRAFT_FORGETFUL_ANSWERS) node->forgetful_answers++;
}

static struct raft_server *own_server(craft_node *node) {
    struct raft_configuration *configuration = &node->raft.configuration;
    for (unsigned i = 0; i < configuration->n; i++)
        if (configuration->servers[i].id == node->raft.id) return &configuration->servers[i];
    return NULL;
}

// A candidate may need the vote of a member that has not heard yet that it votes: the entry that says so can be on the candidate's disk alone,
// and is committed with this vote only. The library refuses it, and the cluster would have no leader for good. Who asks counts the voters
// of its own configuration, so that others' answers do no harm. [Raft dissertation §4.1]
static void answer_vote_request(craft_node *node, struct raft_io *io, struct raft_message *message) {
    struct raft_server *own = own_server(node);
    int role = own != NULL ? own->role : RAFT_VOTER;
    if (own != NULL) own->role = RAFT_VOTER;
    // A member without a vote has no election timeout, after which others forget their leader. The one that asks leads no more.
    if (role != RAFT_VOTER && raft_state(&node->raft) == RAFT_FOLLOWER &&
        node->raft.follower_state.current_leader.id == message->server_id) {
        raft_free(node->raft.follower_state.current_leader.address);
        node->raft.follower_state.current_leader.address = NULL;
        node->raft.follower_state.current_leader.id = 0;
    }
    node->receive(io, message);
    own = own_server(node);
    if (own != NULL) own->role = role;
}

// Moves the entries from `count` on to a message of their own. Without memory for it they are dropped, and the leader sends them again.
static bool split_entries(struct raft_message *message, unsigned count, struct raft_message *rest) {
    struct raft_append_entries *args = &message->append_entries, *more = &rest->append_entries;
    *rest = *message;
    args->n_entries = count;
    more->n_entries -= count;
    more->prev_log_index += count;
    more->prev_log_term = args->entries[count - 1].term;
    size_t length = 0;
    for (unsigned i = 0; i < more->n_entries; i++) length += args->entries[count + i].buf.len;
    char *batch = raft_malloc(length);
    more->entries = raft_malloc(more->n_entries * sizeof *more->entries);
    if (!batch || !more->entries) {
        raft_free(batch);
        raft_free(more->entries);
        return false;
    }
    char *at = batch;
    for (unsigned i = 0; i < more->n_entries; i++) {
        struct raft_entry *entry = &more->entries[i];
        *entry = args->entries[count + i];
        entry->batch = batch;
        if (entry->buf.len > 0) entry->buf.base = memcpy(at, entry->buf.base, entry->buf.len);
        at += entry->buf.len;
    }
    return true;
}

// The library notes a change of the members under the index of the first new entry of its message, and then never learns that it was
// committed: its snapshots name the members of before, and as a leader it refuses each further change. So a change comes first.
static void receive_entries(craft_node *node, struct raft_io *io, struct raft_message *message) {
    const struct raft_append_entries *args = &message->append_entries;
    struct raft_message rest;
    unsigned count = 1;
    while (count < args->n_entries && args->entries[count].type != RAFT_CHANGE) count++;
    bool is_split = count < args->n_entries && split_entries(message, count, &rest);
    node->receive(io, message);
    if (!is_split) return;
    if (node->halted) drop_message(&rest);
    else receive_entries(node, io, &rest);
}

static void guard_receive(struct raft_io *io, struct raft_message *message) {
    craft_node *node = node_of(io);
    if (node->halted) return drop_message(message);
    if (message->type == RAFT_APPEND_ENTRIES) {
        note_leader(node, &message->append_entries);
        return receive_entries(node, io, message);
    }
    if (message->type == RAFT_APPEND_ENTRIES_RESULT)
        note_follower(node, message->server_id, &message->append_entries_result);
    if (message->type == RAFT_INSTALL_SNAPSHOT && !node->closing) {
        // takeSnapshotCb sets snapshot_pending to NULL and then uses it, when a snapshot arrives while one is being written.
        // The leader sends it again after its install_snapshot_timeout.
        if (node->snapshotting) {
            node->counters.dropped_snapshots++;
            return drop_message(message);
        }
        // Contents are not checked by the library before they replace the log.
        craft_chunks_info info;
        const struct raft_buffer *data = &message->install_snapshot.data;
        if (craft_chunks_check(data->base, data->len, &info) != CRAFT_OK) {
            node->counters.refused_snapshots++;
            return drop_message(message);
        }
    }
    if (message->type == RAFT_REQUEST_VOTE) return answer_vote_request(node, io, message);
    node->receive(io, message);
}

// The library has one time for its clock, by which elections are spread, and for heartbeats, each of which wakes two threads on both
// nodes. So heartbeats go out at every second tick. But followers learn by them what is committed: that is told at once.
static void guard_tick(struct raft_io *io) {
    craft_node *node = node_of(io);
    bool has_news = node->raft.commit_index != node->told_commit;
    raft_set_heartbeat_timeout(&node->raft, has_news ? 0 : node->tick_milliseconds * 3 / 2);
    node->told_commit = node->raft.commit_index;
    node->tick(io);
}

static int guard_start(struct raft_io *io, unsigned milliseconds, raft_io_tick_cb tick, raft_io_recv_cb receive) {
    craft_node *node = node_of(io);
    node->receive = receive;
    node->tick = tick;
    node->tick_milliseconds = milliseconds;
    return node->original.start(io, milliseconds, guard_tick, guard_receive);
}

// --- Sending -----------------------------------------------------------------------------------------------------------

struct get_request {
    struct raft_io_snapshot_get mine, *theirs;
    raft_io_snapshot_get_cb done;
    craft_node *node;
};

static void guard_get_done(struct raft_io_snapshot_get *mine, struct raft_snapshot *snapshot, int status) {
    struct get_request *request = (struct get_request *)mine;
    craft_node *node = request->node;
    craft_chunks_info info;
    if (status == 0 && craft_chunks_check(snapshot->bufs[0].base, snapshot->bufs[0].len, &info) != CRAFT_OK) {
        node->counters.refused_snapshots++;
        raft_configuration_close(&snapshot->configuration);
        raft_free(snapshot->bufs[0].base);
        raft_free(snapshot->bufs);
        status = RAFT_CORRUPT;
    }
    if (status != 0) {
        // legacyLoadSnapshotCb would release a configuration and a buffer that were never set. So it is not told: its request
        // stays allocated, and the leader tries again after install_snapshot_timeout.
        raft_free(snapshot);
    } else {
        node->sent_index = snapshot->index;
        node->sent_term = snapshot->term;
        request->done(request->theirs, snapshot, 0);  // calls io->send before it returns
    }
    free(request);
}

static int guard_get(struct raft_io *io, struct raft_io_snapshot_get *theirs, raft_io_snapshot_get_cb done) {
    craft_node *node = node_of(io);
    if (node->closing || node->halted) return RAFT_CANCELED;
    struct get_request *request = calloc(1, sizeof *request);
    if (!request) return RAFT_NOMEM;
    request->theirs = theirs;
    request->done = done;
    request->node = node;
    int rv = node->original.snapshot_get(io, &request->mine, guard_get_done);
    if (rv != 0) free(request);
    return rv;
}

struct vote_request {
    struct raft_io_send mine, *theirs;
    raft_io_send_cb done;
    craft_node *node;
    struct raft_message message;  // holds no pointer but to `address`
    bool is_repeated;
    char address[];
};

static void guard_vote_sent(struct raft_io_send *mine, int status) {
    struct vote_request *request = (struct vote_request *)mine;
    craft_node *node = request->node;
    if (status == RAFT_IOERR && !request->is_repeated && !node->closing && !node->halted) {
        request->is_repeated = true;
        if (node->original.send(&node->io, mine, &request->message, guard_vote_sent) == 0) return;
    }
    request->done(request->theirs, status);
    free(request);
}

// The library notices that a stream has ended only when it writes to it, drops that message, and connects again. Between followers
// the first one after a restart is of an election, which would cost a timeout more. So it is sent once more; Raft bears duplicates.
static int send_vote(
    craft_node *node, struct raft_io_send *theirs, const struct raft_message *message, raft_io_send_cb done) {
    size_t size = strlen(message->server_address) + 1;
    struct vote_request *request = calloc(1, sizeof *request + size);
    if (!request) return RAFT_NOMEM;
    request->theirs = theirs;
    request->done = done;
    request->node = node;
    request->message = *message;
    request->message.server_address = memcpy(request->address, message->server_address, size);
    int rv = node->original.send(&node->io, &request->mine, &request->message, guard_vote_sent);
    if (rv != 0) free(request);
    return rv;
}

// Never fails: an error here would travel up into recvCb, which then releases the received entries a second time. A message
// that could not be sent is a lost one, which Raft bears.
static int guard_send(
    struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb done) {
    craft_node *node = node_of(io);
    // While closing, the library would begin a new connection that nobody ends.
    if (node->closing || node->halted) {
        done(request, RAFT_CANCELED);
        return 0;
    }
    struct raft_message fixed = *message;  // encoded before send returns
    if (message->type == RAFT_INSTALL_SNAPSHOT && message->install_snapshot.last_index == node->sent_index) {
        // When a newer snapshot was taken between the decision to send one and its reading, the library corrects the message's
        // last_index but not its last_term. The receiver stores a snapshot of a term that it never had, and dies of it.
        if (message->install_snapshot.last_term != node->sent_term) node->counters.relabelled_snapshots++;
        fixed.install_snapshot.last_term = node->sent_term;
    }
    bool is_vote = message->type == RAFT_REQUEST_VOTE || message->type == RAFT_REQUEST_VOTE_RESULT;
    bool is_paced = message->type == RAFT_APPEND_ENTRIES || message->type == RAFT_INSTALL_SNAPSHOT;
    int rv = is_vote    ? send_vote(node, request, message, done)
             : is_paced ? craft_send_paced(node, request, &fixed, done)
                        : node->original.send(io, request, &fixed, done);
    if (rv != 0) done(request, rv);
    return 0;
}

// --- Storing -----------------------------------------------------------------------------------------------------------

struct put_request {
    struct raft_io_snapshot_put mine, *theirs;
    raft_io_snapshot_put_cb done;
    craft_node *node;
};

static void guard_put_done(struct raft_io_snapshot_put *mine, int status) {
    struct put_request *request = (struct put_request *)mine;
    request->node->snapshotting = false;  // before the callback, which may begin the next one
    if (status == 0) request->node->counters.taken_snapshots++;
    request->done(request->theirs, status);
    free(request);
}

static int guard_put(
    struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *theirs, const struct raft_snapshot *snapshot,
    raft_io_snapshot_put_cb done) {
    craft_node *node = node_of(io);
    // No trailing entries: a received snapshot is being installed.
    if (trailing == 0) return node->original.snapshot_put(io, trailing, theirs, snapshot, done);
    struct put_request *request = calloc(1, sizeof *request);
    if (!request) {
        node->snapshotting = false;
        return RAFT_NOMEM;
    }
    request->theirs = theirs;
    request->done = done;
    request->node = node;
    int rv = node->original.snapshot_put(io, trailing, &request->mine, snapshot, guard_put_done);
    if (rv != 0) {
        node->snapshotting = false;
        free(request);
    }
    return rv;
}

static void storage_failed(craft_node *node, const char *what) {
    if (!node->problem[0]) craft_say(node->problem, "%s: %s", what, node->io.errmsg);
    craft_halt(node);
}

// After a failed append the library's idea of the log and its files differ, and the error makes recvCb release entries twice. So
// the replica halts: nothing that was not stored is acknowledged. A full disk is no error here: the library itself tries again.
static int guard_append(
    struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
    raft_io_append_cb done) {
    craft_node *node = node_of(io);
    if (node->halted) return 0;
    int rv = node->original.append(io, request, entries, count, done);
    if (rv != 0) storage_failed(node, "the Raft log cannot be written");
    return 0;
}

static int guard_truncate(struct raft_io *io, raft_index index) {
    craft_node *node = node_of(io);
    if (node->halted) return 0;
    int rv = node->original.truncate(io, index);
    if (rv != 0) storage_failed(node, "the Raft log cannot be truncated");
    return 0;
}

static int ballot_failed(struct raft_io *io) {
    snprintf(io->errmsg, sizeof io->errmsg, "the ballot file: %s", strerror(errno));
    return RAFT_IOERR;
}

// A vote or a term that is not on disk must not be spoken of: the error keeps the messages of this step back, and the replica
// halts, as the library has changed its mind in memory already.
static int guard_set_term(struct raft_io *io, raft_term term) {
    craft_node *node = node_of(io);
    if (node->halted) return RAFT_CANCELED;
    int rv = node->original.set_term(io, term);
    if (rv == 0 && craft_write_ballot(node->directory, term, 0) != CRAFT_OK) rv = ballot_failed(io);
    if (rv != 0) storage_failed(node, "the term cannot be written");
    return rv;
}

static int guard_set_vote(struct raft_io *io, raft_id id) {
    craft_node *node = node_of(io);
    if (node->halted) return RAFT_CANCELED;
    int rv = node->original.set_vote(io, id);
    if (rv == 0 && craft_write_ballot(node->directory, node->raft.current_term, id) != CRAFT_OK) rv = ballot_failed(io);
    if (rv != 0) storage_failed(node, "the vote cannot be written");
    return rv;
}

// --- Closing -----------------------------------------------------------------------------------------------------------

static void guard_closed(struct raft_io *io) {
    craft_node *node = node_of(io);
    // With a truncation under way it is said twice, and raft would release itself twice.
    if (node->io_closed) return;
    node->io_closed = true;
    node->close_done(io);
}

static void guard_close(struct raft_io *io, raft_io_close_cb done) {
    craft_node *node = node_of(io);
    node->close_done = done;
    node->original.close(io, guard_closed);
}

void craft_guard_io(craft_node *node) {
    node->original = node->io;
    node->io.load = guard_load;
    node->io.start = guard_start;
    node->io.send = guard_send;
    node->io.snapshot_get = guard_get;
    node->io.snapshot_put = guard_put;
    node->io.append = guard_append;
    node->io.truncate = guard_truncate;
    node->io.set_term = guard_set_term;
    node->io.set_vote = guard_set_vote;
    node->io.close = guard_close;
}
