// The CRC of libraft's files: polynomial 0x04c11db7, most significant bit first.
//
// The library computes it byte by byte, which costs a quarter of its thread's time under load. Package.swift has the
// linker send its calls here, where eight bytes are taken at a time.

#include "internal.h"

static uint32_t table[8][256];

__attribute__((constructor)) static void fill_table(void) {
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t crc = byte << 24;
        for (int bit = 0; bit < 8; bit++) crc = crc & 0x80000000u ? crc << 1 ^ 0x04c11db7u : crc << 1;
        table[0][byte] = crc;
    }
    for (int slice = 1; slice < 8; slice++)
        for (int byte = 0; byte < 256; byte++)
            table[slice][byte] = table[slice - 1][byte] << 8 ^ table[0][table[slice - 1][byte] >> 24];
}

uint32_t craft_library_crc(const uint8_t *bytes, size_t length, uint32_t crc) {
    for (; length >= 8; bytes += 8, length -= 8)
        crc = table[7][bytes[0] ^ crc >> 24] ^ table[6][bytes[1] ^ (crc >> 16 & 0xff)]
            ^ table[5][bytes[2] ^ (crc >> 8 & 0xff)] ^ table[4][bytes[3] ^ (crc & 0xff)] ^ table[3][bytes[4]]
            ^ table[2][bytes[5]] ^ table[1][bytes[6]] ^ table[0][bytes[7]];
    for (; length > 0; bytes++, length--) crc = crc << 8 ^ table[0][*bytes ^ crc >> 24];
    return crc;
}

unsigned __wrap_byteCrc32(const void *bytes, size_t length, unsigned crc) { return craft_library_crc(bytes, length, crc); }
