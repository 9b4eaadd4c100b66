// Returns a signal that aborts after `ms` milliseconds. AbortSignal's own method needs Safari 16.
export function timeout(ms) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}
