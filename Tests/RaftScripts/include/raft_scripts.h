// Histories from the Raft paper, played to the linked library in its own fixture: disks and network in memory, a clock of its own.
#ifndef SLUICE_RAFT_SCRIPTS_H
#define SLUICE_RAFT_SCRIPTS_H

#include <stdbool.h>
#include <stddef.h>

// Figure 8: a leader may not commit an entry of an older term by counting who has it.
// 0 when all five servers end with the same history and none had to undo what it had applied; else `what` says what happened.
int raft_play_figure_8(char *what, size_t size);

// A follower has missed heartbeats, and is then idle for `pause` milliseconds.
// Returns the simulated milliseconds that the next entry takes to reach it, or -1.
int raft_play_idle_follower(unsigned pause);

// Whether Sluice's CRC of the bytes is the library's.
bool raft_checksums_agree(const void *bytes, size_t length, unsigned crc);

#endif
