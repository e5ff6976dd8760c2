// Lets a leader send new entries at once to a follower that has been idle.
//
// A leader's tick puts each follower that has not answered since the previous tick into probe mode, in which it gets one
// message per heartbeat. The library ends that mode only when the follower's log grows, so the first commit after a pause
// waits for a heartbeat. Package.swift has the linker send the library's calls here, where an answer that confirms the known
// position ends the mode too.

#include "internal.h"

enum { PROGRESS_PROBE = 0 };

// The library's own, from its progress.h.
int progressState(struct raft *raft, unsigned server);
raft_index progressMatchIndex(const struct raft *raft, unsigned server);
bool __real_progressMaybeUpdate(struct raft *raft, unsigned server, raft_index last_index);

bool __wrap_progressMaybeUpdate(struct raft *raft, unsigned server, raft_index last_index) {
    if (__real_progressMaybeUpdate(raft, server, last_index)) return true;
    // The library would tell a transferee to stand for election before it has the remaining entries.
    if (raft_transferee(raft) != 0 && last_index < raft_last_index(raft)) return false;
    return progressState(raft, server) == PROGRESS_PROBE && last_index > 0 && last_index == progressMatchIndex(raft, server);
}
