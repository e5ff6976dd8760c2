#pragma once
#include <stdbool.h>

/// Set before `main` and never changed, so that reading it costs one load and no initialization check.
extern bool sluice_assertions;

static inline bool sluice_checks_assertions(void) { return sluice_assertions; }
