// The term and the vote once more, with a checksum. The library keeps them in metadata1 and metadata2 without one, and takes the
// older of the two when the newer is too short: a member that forgets its vote may give it twice in a term.
//
// <log>/ballot: "SLUIVOTE" · u64 term · u64 vote · u32 CRC32C of these 24 bytes · u32 zero; little-endian.
#include "internal.h"

#include <crc32c.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct ballot {
    char magic[8];
    uint64_t term, vote;
    uint32_t checksum, zero;
};

_Static_assert(sizeof(struct ballot) == 32, "it is written as it is in memory");

static const char magic[8] = {'S', 'L', 'U', 'I', 'V', 'O', 'T', 'E'};
enum { CHECKED = offsetof(struct ballot, checksum) };

static int open_ballot(const char *directory, int flags) {
    char path[4096];
    if (snprintf(path, sizeof path, "%s/ballot", directory) >= (int)sizeof path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return open(path, flags | O_CLOEXEC, 0600);
}

// Over what was there: less than a sector, so that a power cut leaves either the old or the new, or a wrong checksum.
int craft_write_ballot(const char *directory, uint64_t term, uint64_t vote) {
    struct ballot ballot = {.term = term, .vote = vote};
    memcpy(ballot.magic, magic, sizeof magic);
    ballot.checksum = sluice_crc32c(0, &ballot, CHECKED);
    int descriptor = open_ballot(directory, O_WRONLY | O_CREAT | O_DSYNC);
    if (descriptor < 0) return CRAFT_FAILED;
    ssize_t count = pwrite(descriptor, &ballot, sizeof ballot, 0);
    close(descriptor);
    return count == sizeof ballot ? CRAFT_OK : CRAFT_FAILED;
}

// What the library has read may be newer by one step, as it writes first, but never older. A ballot that is missing or damaged
// says nothing.
int craft_check_ballot(const char *directory, uint64_t term, uint64_t vote, char error[CRAFT_ERROR_SIZE]) {
    struct ballot ballot;
    int descriptor = open_ballot(directory, O_RDONLY);
    if (descriptor < 0) return CRAFT_OK;
    ssize_t count = pread(descriptor, &ballot, sizeof ballot, 0);
    close(descriptor);
    if (count != sizeof ballot || memcmp(ballot.magic, magic, sizeof magic) != 0
        || ballot.checksum != sluice_crc32c(0, &ballot, CHECKED))
        return CRAFT_OK;
    if (ballot.term < term || (ballot.term == term && (ballot.vote == 0 || ballot.vote == vote))) return CRAFT_OK;
    craft_say(
        error, "%s/metadata1 and metadata2 record term %llu and vote %llu, but this member has been in term %llu and voted for %llu",
        directory, (unsigned long long)term, (unsigned long long)vote, (unsigned long long)ballot.term,
        (unsigned long long)ballot.vote);
    return CRAFT_DAMAGED;
}
