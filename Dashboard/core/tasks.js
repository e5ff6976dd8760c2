// Waiting, repeating and cancelling.

/**
 * Ends early when the signal is aborted.
 * @param {number} milliseconds
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function sleep(milliseconds, signal) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : milliseconds);
    signal.addEventListener("abort", end);
  });
}

/**
 * For work of which only the newest run counts.
 * @param {AbortSignal} parent aborts all runs
 * @returns {() => AbortSignal} aborts the previous run, and returns the signal for the next
 */
export function latestOnly(parent) {
  let run = new AbortController();
  parent.addEventListener("abort", () => run.abort());
  return () => {
    run.abort();
    run = new AbortController();
    if (parent.aborted) run.abort();
    return run.signal;
  };
}

/**
 * Runs `work` at once and then at intervals, except while the tab is hidden.
 * @param {AbortSignal} parent
 * @param {number} milliseconds
 * @param {(signal: AbortSignal) => Promise<void>} work
 * @param {(error: unknown) => void} onError
 * @returns {() => void} cancels the current run and starts again
 */
export function poll(parent, milliseconds, work, onError) {
  const next = latestOnly(parent);
  const start = async () => {
    const signal = next();
    while (!signal.aborted) {
      await work(signal).catch((error) => signal.aborted || onError(error));
      do await sleep(milliseconds, signal);
      while (document.hidden && !signal.aborted);
    }
  };
  start();
  return () => void start();
}

/**
 * Runs `work` 300 ms after the last call.
 * @param {AbortSignal} parent
 * @param {(signal: AbortSignal) => Promise<void>} work
 * @param {(error: unknown) => void} onError
 */
export function debounced(parent, work, onError) {
  const next = latestOnly(parent);
  return async () => {
    const signal = next();
    await sleep(300, signal);
    if (!signal.aborted) await work(signal).catch((error) => signal.aborted || onError(error));
  };
}
