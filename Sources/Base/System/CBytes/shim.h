// Text looked at sixteen bytes at a time, which Swift has no efficient way for: its SIMD masks cost more than a loop
// over the bytes.
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

#if defined(__x86_64__)
/// One bit for each of sixteen bytes that is a quote, a backslash, a control character or not ASCII.
static inline unsigned sluice_special_sixteen(__m128i bytes) {
    __m128i quotes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('"'));
    __m128i backslashes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\'));
    // Signed: bytes beyond ASCII are negative.
    __m128i others = _mm_cmplt_epi8(bytes, _mm_set1_epi8(0x20));
    return (unsigned)_mm_movemask_epi8(_mm_or_si128(_mm_or_si128(quotes, backslashes), others));
}
#endif

/// How many of the sixteen bytes at `text` come before the first that is a quote, a backslash, a control character or
/// not ASCII.
static inline unsigned sluice_plain_run(const uint8_t *text) {
#if defined(__x86_64__)
    return (unsigned)__builtin_ctz(sluice_special_sixteen(_mm_loadu_si128((const __m128i *)text)) | 0x10000u);
#elif defined(__aarch64__)
    uint8x16_t bytes = vld1q_u8(text);
    uint8x16_t quotes = vceqq_u8(bytes, vdupq_n_u8('"'));
    uint8x16_t backslashes = vceqq_u8(bytes, vdupq_n_u8('\\'));
    uint8x16_t others = vcltq_s8(vreinterpretq_s8_u8(bytes), vdupq_n_s8(0x20));
    uint8x16_t special = vorrq_u8(vorrq_u8(quotes, backslashes), others);
    // Four bits for each byte.
    uint64_t mask = vget_lane_u64(vreinterpret_u64_u8(vshrn_n_u16(vreinterpretq_u16_u8(special), 4)), 0);
    return mask ? (unsigned)(__builtin_ctzll(mask) >> 2) : 16;
#else
    unsigned run = 0;
    while (run < 16 && text[run] >= 0x20 && text[run] < 0x80 && text[run] != '"' && text[run] != '\\') run++;
    return run;
#endif
}

/// One bit for each of the sixteen bytes at `text` that is no digit, and one more above them.
static inline unsigned sluice_other_than_digits(const uint8_t *text) {
#if defined(__x86_64__)
    __m128i digits = _mm_sub_epi8(_mm_loadu_si128((const __m128i *)text), _mm_set1_epi8('0'));
    __m128i same = _mm_cmpeq_epi8(_mm_min_epu8(digits, _mm_set1_epi8(9)), digits);
    return ~(unsigned)_mm_movemask_epi8(same);
#else
    unsigned others = 0x10000;
    for (unsigned byte = 0; byte < 16; byte++) others |= (unsigned)(text[byte] - '0' > 9u) << byte;
    return others;
#endif
}

/// The high bit of each of eight bytes that is a quote, a backslash, a control character or not ASCII.
static inline uint64_t sluice_special_bytes(uint64_t word) {
    const uint64_t ones = 0x0101010101010101u;
    uint64_t quotes = word ^ (ones * 0x22), backslashes = word ^ (ones * 0x5C);
    uint64_t matches = ((quotes - ones) & ~quotes) | ((backslashes - ones) & ~backslashes);
    return (matches | ((word - ones * 0x20) & ~word) | word) & (ones * 0x80);
}

/// Whether any of the sixteen bytes `low` and `high` is such a byte.
static inline int sluice_has_special(uint64_t low, uint64_t high) {
#if defined(__x86_64__)
    return sluice_special_sixteen(_mm_set_epi64x((long long)high, (long long)low)) != 0;
#else
    return (sluice_special_bytes(low) | sluice_special_bytes(high)) != 0;
#endif
}

/// Copies sixteen bytes, and says whether there is such a byte among them.
static inline int sluice_copy_sixteen(const uint8_t *source, uint8_t *target) {
    uint64_t words[2];
    memcpy(words, source, 16);
    memcpy(target, words, 16);
    return sluice_has_special(words[0], words[1]);
}

/// Copies text up to the first sixteen bytes that hold a quote, a backslash, a control character or one that is not ASCII.
///
/// Returns how much was copied; that is all of it or a multiple of sixteen. Nothing is read or written outside of the text and its copy: the
/// last bytes are copied together with some before them, a second time.
static inline size_t sluice_copy_plain(const uint8_t *source, size_t count, uint8_t *target) {
    if (count >= 16) {
        size_t at = 0;
        for (; count - at > 16; at += 16)
            if (sluice_copy_sixteen(source + at, target + at)) return at;
        return sluice_copy_sixteen(source + count - 16, target + count - 16) ? at : count;
    }
    if (count >= 8) {
        uint64_t first, last;
        memcpy(&first, source, 8);
        memcpy(&last, source + count - 8, 8);
        memcpy(target, &first, 8);
        memcpy(target + count - 8, &last, 8);
        return sluice_has_special(first, last) ? 0 : count;
    }
    if (count >= 4) {
        uint32_t first, last;
        memcpy(&first, source, 4);
        memcpy(&last, source + count - 4, 4);
        memcpy(target, &first, 4);
        memcpy(target + count - 4, &last, 4);
        return sluice_special_bytes((uint64_t)last << 32 | first) ? 0 : count;
    }
    if (count == 0) return 0;
    uint8_t first = source[0], middle = source[count / 2], last = source[count - 1];
    target[0] = first;
    target[count / 2] = middle;
    target[count - 1] = last;
    return sluice_special_bytes(0x2020202020000000u | first | (uint64_t)middle << 8 | (uint64_t)last << 16) ? 0 : count;
}

/// Copies `count` bytes; 32 can be read and written, whatever the count is.
static inline void sluice_copy_short(const uint8_t *source, size_t count, uint8_t *target) {
    if (count <= 32) {
        memcpy(target, source, 16);
        memcpy(target + 16, source + 16, 16);
    } else {
        memcpy(target, source, count);
    }
}

/// Whether the first `count` bytes are equal; sixteen can be read of both where `count` is at most 16, else `count`.
static inline int sluice_same_bytes(const uint8_t *a, const uint8_t *b, size_t count) {
#if defined(__x86_64__)
    if (count <= 16) {
        __m128i same = _mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)a), _mm_loadu_si128((const __m128i *)b));
        return (((unsigned)_mm_movemask_epi8(same) | ~0u << count) & 0xFFFFu) == 0xFFFFu;
    }
#endif
    return memcmp(a, b, count) == 0;
}

#include "numbers.h"
#include "rows.h"
#include "escape.h"
#include "members.h"
#include "shape.h"
