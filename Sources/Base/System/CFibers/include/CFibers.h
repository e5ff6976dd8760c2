// Coroutines with stacks of their own, for the simulation. The product does not link them. One thread uses them.
#pragma once

typedef struct sluice_fiber sluice_fiber;

/// Creates a fiber whose first resume calls `entry`, which must not return. Fibers are never freed.
/// Returns NULL if there is no memory for its stack.
sluice_fiber *_Nullable sluice_fiber_create(void (*_Nonnull entry)(void));

/// Runs the fiber until it yields.
void sluice_fiber_resume(sluice_fiber *_Nonnull fiber);

/// Called by the running fiber: returns to the caller of `sluice_fiber_resume`.
void sluice_fiber_yield(sluice_fiber *_Nonnull fiber);

/// From here on, a lock that this thread finds taken calls `wait` until it is free, because its holder is a suspended
/// fiber. This covers pthread mutexes and conditions, and Swift's `Mutex`, through the linker's `--wrap`.
void sluice_fiber_on_contention(void (*_Nonnull wait)(void));
