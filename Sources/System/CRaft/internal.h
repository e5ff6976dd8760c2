// Shared by the files of CRaft alone.
#ifndef SLUICE_CRAFT_INTERNAL_H
#define SLUICE_CRAFT_INTERNAL_H

#include "craft.h"

#if !__has_include(<raft.h>)
#error "libraft is missing. Run `make setup` once, then build again; or use `make build`, which does both."
#endif
#include <raft.h>
#include <raft/uv.h>

#if !defined(RAFT_VERSION_NUMBER) || RAFT_VERSION_NUMBER < 2200 || RAFT_VERSION_NUMBER >= 2300
#error "Sluice needs libraft 0.22.x (scripts/fetch-raft.sh brings it): before 0.17.1 it commits entries of old terms by counting replicas, and other lines have other layouts"
#endif

// Answers in a row, over so long a time, by which a member has forgotten entries: others may be old answers that came late.
enum { CRAFT_FORGETFUL_ANSWERS = 5, CRAFT_FORGETFUL_MILLISECONDS = 1000 };

struct craft_dial {
    uint64_t token;
    struct raft_uv_connect *request;
    struct craft_dial *next;
};

// A cluster has at most 64 nodes.
enum { CRAFT_MAX_FOLLOWERS = 64 };

// What a leader has sent to one member. See pacing.c.
struct craft_follower {
    raft_id id;
    raft_term term;
    raft_index sent_through;  // the last entry sent in `term`
    raft_index asked_after;   // the entry before those that the library last wanted to send
    uint64_t sent_at;         // of the loop's clock
    unsigned queued;          // messages that the stream has not taken
    bool has_snapshot;        // one of them is a snapshot
};

struct craft_node {
    craft_hooks hooks;
    uv_loop_t loop;
    uv_async_t async;
    uv_check_t check;
    uv_prepare_t prepare;
    struct raft_uv_transport transport;
    struct raft_io io;
    struct raft_fsm fsm;
    struct raft raft;

    bool started;       // raft_start gave 0
    bool closing;       // raft_close has been called
    bool io_closed;     // the I/O has said so; it may say it twice
    bool halted;        // nothing more is applied, stored or sent
    craft_status seen;  // at the last turn

    // Snapshots.
    bool snapshotting;              // between the state's encoding and the end of its writing
    uint64_t sent_index, sent_term; // of the one last read from disk to be sent
    uint64_t bytes_since_snapshot;
    uint64_t last_snapshot_bytes;
    unsigned snapshot_entries, trailing_entries;
    size_t snapshot_bytes, trailing_bytes;
    uint32_t *entry_sizes;          // a ring of trailing_entries

    // What the leader has said, in `heard_term`.
    uint64_t heard_term, heard_commit, term_start;
    bool heard_all;                 // its log ends with what is committed
    uint64_t leading_term, leading_target;
    uint64_t forgetful;             // a follower that answers as if it had never had what it acknowledged
    unsigned forgetful_answers;
    uint64_t forgetful_since;       // of the loop's clock
    uint64_t forgetful_term;        // in which it answered so

    struct craft_follower followers[CRAFT_MAX_FOLLOWERS];

    char *directory;
    uint64_t applied_index, applied_term;
    bool has_taken_part;
    int start_problem;              // CRAFT_… found while loading
    char problem[CRAFT_ERROR_SIZE];

    craft_counters counters;

    // libraft's own methods, which guards.c stands in front of.
    struct raft_io original;
    raft_io_recv_cb receive;
    raft_io_tick_cb tick;
    unsigned tick_milliseconds;
    uint64_t told_commit;           // at the last tick
    raft_io_close_cb close_done;

    raft_uv_accept_cb accept;
    struct craft_dial *dials;
    uint64_t next_dial;
};

int craft_result_of(int raft_error);
void craft_say(char error[CRAFT_ERROR_SIZE], const char *format, ...) __attribute__((format(printf, 2, 3)));

// checksum.c
uint32_t craft_library_crc(const uint8_t *bytes, size_t length, uint32_t crc);
// guards.c
void craft_guard_io(craft_node *node);
// pacing.c: sends entries, a heartbeat or a snapshot. An error means that the message is dropped, and `done` is not called.
int craft_send_paced(craft_node *node, struct raft_io_send *request, struct raft_message *message, raft_io_send_cb done);
// statemachine.c
void craft_set_machine(craft_node *node);
// transport.c
void craft_set_transport(craft_node *node);
// chunks.c: gives the encoded bytes up, from raft_malloc.
void *craft_chunks_take(craft_chunks *chunks, size_t *length);
// ballot.c
int craft_write_ballot(const char *directory, uint64_t term, uint64_t vote);
int craft_check_ballot(const char *directory, uint64_t term, uint64_t vote, char error[CRAFT_ERROR_SIZE]);
// directory.c: the newest snapshot's two files, before libraft reads them.
int craft_check_snapshot(const char *directory, char error[CRAFT_ERROR_SIZE]);
// The segments that were written to last.
int craft_check_open_segments(const char *directory, char error[CRAFT_ERROR_SIZE]);

#endif
