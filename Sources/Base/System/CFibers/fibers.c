// A fortified longjmp refuses to change the stack.
#undef _FORTIFY_SOURCE

#include "CFibers.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

// Only the pages that are touched take memory. The lowest are a guard.
enum { stack_bytes = 2 << 20, guard_bytes = 64 << 10 };

// setcontext enters a new stack. Later switches use _longjmp, which makes no system call for the signal mask.
struct sluice_fiber {
    ucontext_t start;
    jmp_buf own, caller;
    bool has_started;
};

sluice_fiber *sluice_fiber_create(void (*entry)(void)) {
    char *stack = mmap(NULL, stack_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (stack == MAP_FAILED) return NULL;
    sluice_fiber *fiber = calloc(1, sizeof *fiber);
    if (!fiber || mprotect(stack, guard_bytes, PROT_NONE) != 0 || getcontext(&fiber->start) != 0) {
        free(fiber);
        munmap(stack, stack_bytes);
        return NULL;
    }
    fiber->start.uc_stack = (stack_t){.ss_sp = stack, .ss_size = stack_bytes};
    makecontext(&fiber->start, entry, 0);
    return fiber;
}

void sluice_fiber_resume(sluice_fiber *fiber) {
    if (_setjmp(fiber->caller)) return;
    if (fiber->has_started) _longjmp(fiber->own, 1);
    fiber->has_started = true;
    setcontext(&fiber->start);
    abort();
}

void sluice_fiber_yield(sluice_fiber *fiber) {
    if (!_setjmp(fiber->own)) _longjmp(fiber->caller, 1);
}

static _Thread_local void (*wait_for_lock)(void);

void sluice_fiber_on_contention(void (*wait)(void)) { wait_for_lock = wait; }

int __real_pthread_mutex_lock(pthread_mutex_t *mutex);

int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex) {
    if (!wait_for_lock) return __real_pthread_mutex_lock(mutex);
    int result;
    while ((result = pthread_mutex_trylock(mutex)) == EBUSY) wait_for_lock();
    return result;
}

int __real_pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex);

// Returns as a spurious wake-up does.
int __wrap_pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex) {
    if (!wait_for_lock) return __real_pthread_cond_wait(condition, mutex);
    pthread_mutex_unlock(mutex);
    wait_for_lock();
    return __wrap_pthread_mutex_lock(mutex);
}

// The kernel would schedule a thread, so a seed would not repeat its run.
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    fputs("simulated code started a thread; start a task through the node's runtime\n", stderr);
    abort();
}

// The slow path of Synchronization.Mutex, whose word is 0 or the holder's thread id. It traps if that is the caller's.
#define LOCK_SLOW "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define SWIFT_METHOD __attribute__((swiftcall))
#define SWIFT_SELF __attribute__((swift_context))

SWIFT_METHOD void real_lock_slow(uint32_t thread, SWIFT_SELF uint32_t *word) __asm__("__real_" LOCK_SLOW);
SWIFT_METHOD void wrap_lock_slow(uint32_t thread, SWIFT_SELF uint32_t *word) __asm__("__wrap_" LOCK_SLOW);

SWIFT_METHOD void wrap_lock_slow(uint32_t thread, SWIFT_SELF uint32_t *word) {
    if (!wait_for_lock) return real_lock_slow(thread, word);
    while (!__sync_bool_compare_and_swap(word, 0, thread)) wait_for_lock();
}
