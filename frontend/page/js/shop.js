// Calls the orchestrator's REST interface, which utils/api/bookstore.yaml describes, at the page's own origin.
// The page's server forwards only these calls, so add a new one to frontend/proxy.py and frontend/nginx.conf too.

import { timeout } from "./timeout.js";

const TIMEOUT_MS = 15_000;
// Nearly every order completes in this time. For a slower one, the customer should see that it was accepted.
const CHECKOUT_WAIT_S = 3;
// One request may contain at most this many book ids.
const IDS_MAX = 100;

// A failed request. `code` is the error code in the response, or "unreachable" if there was no response.
export class ShopError extends Error {
  constructor(code, message, { status = 0, reasons = [], orderId = null, totalCents = null, retryAfterS = 0 } = {}) {
    super(message);
    this.code = code;
    this.status = status;
    this.reasons = reasons;
    this.orderId = orderId;
    this.totalCents = totalCents;
    this.retryAfterS = retryAfterS;
  }

  // Whether the shop has too much to do, and asks for the same request again after `retryAfterS` seconds.
  get isBusy() {
    return ["overloaded", "queue_full", "too_many_requests"].includes(this.code);
  }

  // Whether a retry would be refused too. A timeout (408), a price change (409) or a rate limit (429) is not final.
  get isFinal() {
    return this.status >= 400 && this.status < 500 && ![408, 409, 429].includes(this.status);
  }

  // Whether the request may have succeeded despite the error.
  get isUnknown() {
    return ["unreachable", "internal", "order_unconfirmed", "unknown"].includes(this.code);
  }
}

export function getSettings() {
  return request("/v2/shop");
}

// Resolves with the delivery options and their totals for `body.items` and `body.country`. It orders nothing.
export function getQuote(body, signal) {
  return post("/v2/quote", body, { signal });
}

// Resolves with the books that have these ids and are for sale, and with the currency of their prices.
export async function booksById(bookIds) {
  const parts = [];
  for (let from = 0; from < bookIds.length; from += IDS_MAX) {
    parts.push(await request(`/books?${idQuery(bookIds.slice(from))}`));
  }
  return { books: parts.flatMap((part) => part.books), currency: parts.at(-1)?.currency };
}

// Resolves with the book that was first sold under this title, or with null if that book is not for sale.
export async function bookByOriginalTitle(originalTitle) {
  try {
    return (await request(`/books?${new URLSearchParams({ originalTitle })}`)).books[0] ?? null;
  } catch (error) {
    if (error.isFinal) {
      return null;
    }
    throw error;
  }
}

// Resolves with recommendations for the books with these ids, best first.
export function recommendBooks(bookIds, limit, signal) {
  const query = idQuery(bookIds);
  query.set("limit", limit);
  return request(`/books/recommendations?${query}`, { signal });
}

// Resolves with the accepted order's `orderId`, `orderNumber` and `orderPath`, and with its whole state unless it is pending.
export function placeOrder(body, key) {
  return post("/v2/checkout", body, { headers: { "Idempotency-Key": key, Prefer: `summary, wait=${CHECKOUT_WAIT_S}` } });
}

// Resolves with the state of the order that was sent with this key. An order that has not arrived yet is withdrawn.
export function getOutcome(key) {
  return request("/v2/checkout/outcome", { method: "POST", headers: { "Idempotency-Key": key, Prefer: "summary" } });
}

// The server waits up to `waitS` seconds for the order to complete.
export function getOrder(orderId, waitS = 0) {
  return request(`/v2/orders/${encodeURIComponent(orderId)}`, { headers: { Prefer: waitS ? `summary, wait=${waitS}` : "summary" } });
}

// Cancels an unpaid order, and resolves with its state. The bill is paid if the payment came first.
export function cancelOrder(orderId) {
  return request(`/v2/orders/${encodeURIComponent(orderId)}/cancel`, { method: "POST", headers: { Prefer: "summary" } });
}

function idQuery(bookIds) {
  return new URLSearchParams(bookIds.slice(0, IDS_MAX).map((bookId) => ["id", bookId]));
}

export function post(path, body, { headers, signal }) {
  return request(path, { method: "POST", headers: { "Content-Type": "application/json", ...headers }, body: JSON.stringify(body), signal });
}

async function request(path, { signal, ...options } = {}) {
  let response;
  let body;
  try {
    response = await fetch(path, { ...options, signal: timeout(TIMEOUT_MS, signal), cache: "no-store" });
    body = await response.json();
  } catch (error) {
    throw new ShopError("unreachable", `No response from the shop: ${error.message}`);
  }
  if (!response.ok) {
    const { code = "unknown", message = response.statusText, reasons } = body.error ?? {};
    const { orderId, totalCents } = body;
    const retryAfterS = Number(response.headers.get("Retry-After")) || 0;
    throw new ShopError(code, message, { status: response.status, reasons, orderId, totalCents, retryAfterS });
  }
  return body;
}
