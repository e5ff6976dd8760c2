// Makes plain `swift test` run one test at a time, as `--no-parallel` does. Many tests block a thread of Swift's small pool,
// and some count the threads, descriptors or memory of the process. `make test` runs the suites in parallel processes.
#include <stdlib.h>

__attribute__((constructor)) static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
