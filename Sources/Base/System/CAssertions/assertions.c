#include "CAssertions.h"

#include <stdlib.h>
#include <string.h>

bool sluice_assertions;

__attribute__((constructor)) static void read_environment(void) {
#ifdef DEBUG
    sluice_assertions = true;
#else
    const char *value = getenv("SLUICE_ASSERTIONS");
    sluice_assertions = value && strcmp(value, "1") == 0;
#endif
}
