// Numbers in decimal digits. Included by shim.h.
/// What the functions here may write: eight bytes more than the longest integer has.
#define SLUICE_NUMBER_ROOM 32

/// The eight digits of a number below 10^8, a byte each, the first one lowest: halves, pairs and digits are divided side by
/// side in one word.
static inline uint64_t sluice_eight_digits(uint64_t number) {
    uint64_t high = number / 10000;
    uint64_t fours = high | (number - high * 10000) << 32;
    uint64_t hundreds = ((fours * 10486) >> 20) & 0x0000007F0000007Fu;
    uint64_t pairs = hundreds | (fours - hundreds * 100) << 16;
    uint64_t tens = ((pairs * 103) >> 10) & 0x000F000F000F000Fu;
    return tens | (pairs - tens * 10) << 8;
}

/// Stores the lowest byte of a word first.
static inline void sluice_store_word(uint64_t word, uint8_t *target) {
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    memcpy(target, &word, 8);
}

/// Writes a number below 10^8 without zeros in front, one digit at least; returns behind the last digit.
static inline uint8_t *sluice_store_first_digits(uint64_t number, uint8_t *target) {
    if (number < 10) {
        target[0] = (uint8_t)('0' + number);
        return target + 1;
    }
    uint64_t digits = sluice_eight_digits(number);
    unsigned zeros = (unsigned)__builtin_ctzll(digits) >> 3;
    sluice_store_word((digits | 0x3030303030303030u) >> (zeros * 8), target);
    return target + (8 - zeros);
}

/// Writes an integer; returns behind its last digit.
__attribute__((noinline)) static uint8_t *sluice_store_integer(int64_t value, uint8_t *target) {
    uint64_t rest = (uint64_t)value;
    if (value < 0) {
        *target++ = '-';
        rest = -rest;
    }
    if (rest < 100000000) return sluice_store_first_digits(rest, target);
    uint64_t high = rest / 100000000;
    if (high < 100000000) {
        target = sluice_store_first_digits(high, target);
    } else {
        uint64_t highest = high / 100000000;
        target = sluice_store_first_digits(highest, target);
        sluice_store_word(sluice_eight_digits(high - highest * 100000000) | 0x3030303030303030u, target);
        target += 8;
    }
    sluice_store_word(sluice_eight_digits(rest - high * 100000000) | 0x3030303030303030u, target);
    return target + 8;
}

/// Writes a float as the shortest decimal that reads back as the same one, if that has at most 6 decimals, as the usual readings of
/// devices have: they have at most 15 digits, which no shorter decimal stands for.
///
/// Returns behind the last digit, or null for all other floats.
__attribute__((noinline)) static uint8_t *sluice_store_reading(double value, uint8_t *target) {
    double magnitude = __builtin_fabs(value);
    if (!(magnitude < 1e9 && (magnitude >= 0.001 || value == 0))) return NULL;
    double scale = 1;
    for (unsigned decimals = 1; decimals <= 6; decimals++) {
        scale *= 10;
        // Below 10^15. Signed, since processors convert nothing else at once.
        int64_t number = (int64_t)(magnitude * scale + 0.5);
        if ((double)number / scale != magnitude) continue;
        if (value < 0) *target++ = '-';
        if (number < 100000000) {
            // All digits at once, then the last ones again behind the point. One at least stands before it.
            uint64_t digits = sluice_eight_digits((uint64_t)number);
            unsigned zeros = number == 0 ? 8 : (unsigned)__builtin_ctzll(digits) >> 3;
            if (zeros > 7 - decimals) zeros = 7 - decimals;
            unsigned before = 8 - zeros - decimals;
            uint64_t text = (digits | 0x3030303030303030u) >> (zeros * 8);
            sluice_store_word(text, target);
            target[before] = '.';
            sluice_store_word(text >> (before * 8), target + before + 1);
            return target + before + 1 + decimals;
        }
        // The fraction is a multiple of 10^-6, or so far from a whole number: cutting it off is exact.
        int64_t whole = (int64_t)magnitude;
        target = sluice_store_integer(whole, target);
        *target++ = '.';
        uint64_t digits = sluice_eight_digits((uint64_t)(number - whole * (int64_t)scale)) | 0x3030303030303030u;
        sluice_store_word(digits >> (8 * (8 - decimals)), target);
        return target + decimals;
    }
    return NULL;
}
