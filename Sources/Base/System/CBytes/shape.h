// A text that is like one that was checked before. Included by shim.h.
/// The `span` of a byte of a string: any plain one.
#define SLUICE_STRING_SPAN 0x5F

#if defined(__x86_64__)
static inline __m128i sluice_shape_block(const uint8_t *text, const uint8_t *low, const uint8_t *span) {
    __m128i bytes = _mm_loadu_si128((const __m128i *)text);
    __m128i spans = _mm_loadu_si128((const __m128i *)span);
    __m128i above = _mm_sub_epi8(bytes, _mm_loadu_si128((const __m128i *)low));
    __m128i quotes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('"'));
    __m128i backslashes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\'));
    __m128i inside = _mm_cmpeq_epi8(spans, _mm_set1_epi8(SLUICE_STRING_SPAN));
    __m128i marks = _mm_and_si128(_mm_or_si128(quotes, backslashes), inside);
    return _mm_andnot_si128(marks, _mm_cmpeq_epi8(_mm_min_epu8(above, spans), above));
}

/// As ``sluice_fits_shape`` for 32 bytes and more, on a processor that ``sluice_is_wide``.
__attribute__((target("avx2"), noinline)) static int sluice_fits_shape_wide(
    const uint8_t *text, size_t count, const uint8_t *low, const uint8_t *span
) {
    __m256i good = _mm256_set1_epi8(-1);
    __m256i quote = _mm256_set1_epi8('"'), backslash = _mm256_set1_epi8('\\');
    __m256i string = _mm256_set1_epi8(SLUICE_STRING_SPAN);
    for (size_t at = 0, last = count - 32;; at = at + 32 < last ? at + 32 : last) {
        __m256i bytes = _mm256_loadu_si256((const __m256i *)(text + at));
        __m256i spans = _mm256_loadu_si256((const __m256i *)(span + at));
        __m256i above = _mm256_sub_epi8(bytes, _mm256_loadu_si256((const __m256i *)(low + at)));
        __m256i marks = _mm256_or_si256(_mm256_cmpeq_epi8(bytes, quote), _mm256_cmpeq_epi8(bytes, backslash));
        marks = _mm256_and_si256(marks, _mm256_cmpeq_epi8(spans, string));
        good = _mm256_and_si256(good, _mm256_cmpeq_epi8(_mm256_min_epu8(above, spans), above));
        good = _mm256_andnot_si256(marks, good);
        if (at == last) return _mm256_movemask_epi8(good) == -1;
    }
}
#endif

/// Whether each byte of a text is at least `low` and at most `span` more, and those of strings neither quotes nor
/// backslashes. At least 32 bytes.
///
/// `is_wide` is what ``sluice_is_wide`` says.
static inline int sluice_fits_shape(
    const uint8_t *text, size_t count, const uint8_t *low, const uint8_t *span, int is_wide
) {
#if defined(__x86_64__)
    if (is_wide) return sluice_fits_shape_wide(text, count, low, span);
    size_t last = count - 16;
    __m128i good = sluice_shape_block(text + last, low + last, span + last);
    for (size_t at = 0; at < last; at += 16) {
        good = _mm_and_si128(good, sluice_shape_block(text + at, low + at, span + at));
    }
    return _mm_movemask_epi8(good) == 0xFFFF;
#else
    (void)is_wide;
    unsigned bad = 0;
    for (size_t at = 0; at < count; at++) {
        unsigned is_mark = text[at] == '"' || text[at] == '\\';
        bad |= (unsigned)((uint8_t)(text[at] - low[at]) > span[at]) | (is_mark & (span[at] == SLUICE_STRING_SPAN));
    }
    return bad == 0;
#endif
}
