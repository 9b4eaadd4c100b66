// Wraps web storage. If the browser refuses to store a value, the value is kept in memory until the page is closed.

const refused = new Map();

// `storage` is "localStorage" or "sessionStorage".
export function read(key, storage = "localStorage") {
  if (refused.has(key)) {
    return refused.get(key);
  }
  try {
    return JSON.parse(window[storage].getItem(key));
  } catch {
    return null;
  }
}

export function write(key, value, storage = "localStorage") {
  try {
    window[storage].setItem(key, JSON.stringify(value));
    refused.delete(key);
  } catch {
    refused.set(key, value);
  }
}

export function remove(key) {
  refused.delete(key);
  try {
    localStorage.removeItem(key);
  } catch {
    // localStorage is unavailable, so there is nothing to remove.
  }
}

export function keysBeginningWith(prefix) {
  let kept = [];
  try {
    kept = Object.keys(localStorage);
  } catch {
    // localStorage is unavailable, so only the in-memory values exist.
  }
  return [...new Set([...kept, ...refused.keys()])].filter((key) => key.startsWith(prefix));
}
