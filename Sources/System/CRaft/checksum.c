// The CRC of libraft's files: polynomial 0x04c11db7, most significant bit first.
//
// The library computes it byte by byte, which costs a quarter of its thread's time under load. Package.swift has the
// linker send its calls here, where eight bytes are taken at a time, or sixteen with carry-less multiplication.

#include "internal.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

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

static uint32_t by_table(const uint8_t *bytes, size_t length, uint32_t crc) {
    for (; length >= 8; bytes += 8, length -= 8)
        crc = table[7][bytes[0] ^ crc >> 24] ^ table[6][bytes[1] ^ (crc >> 16 & 0xff)]
            ^ table[5][bytes[2] ^ (crc >> 8 & 0xff)] ^ table[4][bytes[3] ^ (crc & 0xff)] ^ table[3][bytes[4]]
            ^ table[2][bytes[5]] ^ table[1][bytes[6]] ^ table[0][bytes[7]];
    for (; length > 0; bytes++, length--) crc = crc << 8 ^ table[0][*bytes ^ crc >> 24];
    return crc;
}

#if defined(__x86_64__)
// Folds the input into one block of 16 bytes with the same remainder, which the table finishes.
__attribute__((target("pclmul,ssse3"))) static uint32_t by_folding(const uint8_t *bytes, size_t length, uint32_t crc) {
    const __m128i reverse = _mm_set_epi8(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    // x^192 and x^128 modulo the polynomial.
    const __m128i shifts = _mm_set_epi64x(0xc5b9cd4c, 0xe8a45605);
    __m128i block = _mm_shuffle_epi8(_mm_loadu_si128((const __m128i *)bytes), reverse) ^ _mm_set_epi32((int)crc, 0, 0, 0);
    for (bytes += 16, length -= 16; length >= 16; bytes += 16, length -= 16)
        block = _mm_clmulepi64_si128(block, shifts, 0x11) ^ _mm_clmulepi64_si128(block, shifts, 0x00)
            ^ _mm_shuffle_epi8(_mm_loadu_si128((const __m128i *)bytes), reverse);
    uint8_t folded[16];
    _mm_storeu_si128((__m128i *)folded, _mm_shuffle_epi8(block, reverse));
    return by_table(bytes, length, by_table(folded, sizeof folded, 0));
}
#endif

uint32_t craft_library_crc(const uint8_t *bytes, size_t length, uint32_t crc) {
#if defined(__x86_64__)
    if (length >= 32 && __builtin_cpu_supports("pclmul") && __builtin_cpu_supports("ssse3")) return by_folding(bytes, length, crc);
#endif
    return by_table(bytes, length, crc);
}

unsigned __wrap_byteCrc32(const void *bytes, size_t length, unsigned crc) { return craft_library_crc(bytes, length, crc); }
