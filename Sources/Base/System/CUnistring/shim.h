#include <stdlib.h>
#include <unicase.h>
#include <uninorm.h>
#include <uniwidth.h>

// Normalization form KC of UTF-8 text, in memory that the caller frees; NULL on failure.
// Swift cannot import the macro UNINORM_NFKC.
static inline uint8_t *sluice_nfkc(const uint8_t *text, size_t count, size_t *normalized_count) {
    return u8_normalize(UNINORM_NFKC, text, count, NULL, normalized_count);
}
