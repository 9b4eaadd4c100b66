// Replaces the static methods `timeout` and `any` of AbortSignal, which need Safari 16 and 17.4.

// Returns a signal that aborts after `ms` milliseconds, or as soon as the optional `signal` does.
export function timeout(ms, signal) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  setTimeout(abort, ms);
  signal?.addEventListener("abort", abort);
  if (signal?.aborted) {
    abort();
  }
  return controller.signal;
}
