#include "raft_scripts.h"

// The linker sends the first to Sluice's version, and the second to the library's.
unsigned byteCrc32(const void *bytes, size_t length, unsigned crc);
unsigned __real_byteCrc32(const void *bytes, size_t length, unsigned crc);

bool raft_checksums_agree(const void *bytes, size_t length, unsigned crc) {
    return byteCrc32(bytes, length, crc) == __real_byteCrc32(bytes, length, crc);
}
