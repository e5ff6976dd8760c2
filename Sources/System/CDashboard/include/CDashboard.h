#pragma once
#include <stddef.h>

/// A file of the folder `Dashboard`, as it was at build time.
typedef struct {
    /// Relative to that folder.
    const char *_Nonnull path;
    const unsigned char *_Nonnull bytes;
    size_t count;
} sluice_dashboard_file;

extern const size_t sluice_dashboard_file_count;

/// `index` is below `sluice_dashboard_file_count`.
sluice_dashboard_file sluice_dashboard_file_at(size_t index);
