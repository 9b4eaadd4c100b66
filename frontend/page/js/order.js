// Stores this browser's orders until the customer has seen their outcomes.
//
// An order is stored with its idempotency key before it is sent. If the response is lost, the page looks the order up
// by that key. No customer or card data is stored, but the secret `path` of the order's page is, until the customer
// dismisses the order. Each order has its own storage entry, so that tabs do not overwrite each other's orders.

import { getOutcome, getOrder, placeOrder, ShopError } from "./shop.js";
import { keysBeginningWith, read, remove, write } from "./storage.js";

const PREFIX = "bookstore.order.";
// This key is in sessionStorage, so each tab has its own value.
const SHOWN_KEY = "bookstore.shown-order";
const WAIT_S = 10;
// The delay between polls. The server normally holds each poll for up to WAIT_S, but fails fast when it is down.
const PAUSE_MS = 500;
const SLOW_AFTER_MS = 30_000;
// Matches any id, so that a truncated link shows "order not found".
const LINK = /^#order=(.+)$/;

// The final states that came with the response to a checkout. These orders need no poll.
const outcomes = new WeakMap();

// Returns the id in the URL's fragment, or in its query, where Stripe and the shop's emails put it. It may be null.
export function linkedOrderId() {
  return location.hash.match(LINK)?.[1] ?? new URLSearchParams(location.search).get("order");
}

// Returns the stored orders, oldest first. An order has no `orderId` until the server has responded.
export function keptOrders() {
  return keysBeginningWith(PREFIX)
    .map((key) => read(key))
    .filter((order) => order?.key)
    .sort((one, other) => one.placedAt - other.placedAt);
}

function keep(order) {
  write(PREFIX + order.key, order);
}

function keepAsAccepted(order, { orderId, orderNumber, orderPath }) {
  keep(Object.assign(order, { orderId, orderNumber, path: orderPath }));
}

// Marks the order as completed (the stored field is `ended`), unless another tab has already dismissed it. `billState`
// is the last known state of its bill, if it has one.
export function keepAsCompleted(order, billState) {
  if (read(PREFIX + order.key)) {
    keep({ ...order, ended: true, billState });
  }
}

export function removeOrder(order) {
  remove(PREFIX + order.key);
}

// Returns the order that this tab is showing, or null. The value survives a reload.
export function shownOrder() {
  return read(SHOWN_KEY, "sessionStorage");
}

export function keepShown(order) {
  write(SHOWN_KEY, order, "sessionStorage");
}

// Sends an order, and resolves once it is accepted. Every call uses a new idempotency key, so the caller must first
// check the outcome of earlier orders, or the customer may buy the same books twice.
// `details` are stored with the order. While the shop is busy, `waitToRetry(seconds)` resolves with whether to go on.
export async function submit(body, details, waitToRetry) {
  const order = { key: randomKey(), items: body.items, placedAt: Date.now(), ...details };
  keep(order);
  keepShown(order);
  try {
    const state = await placePatiently(body, order.key, waitToRetry);
    keepAsAccepted(order, state);
    if (state.status !== "PENDING") {
      outcomes.set(order, state);
    }
    return order;
  } catch (error) {
    if (error.isFinal) {
      removeOrder(order);
      throw error;
    }
    const state = await stateOf(order).catch(() => {
      throw error;
    });
    if (state === null) {
      throw error.isUnknown ? new ShopError("withdrawn", "The order did not arrive.") : error;
    }
    return order;
  }
}

// Every attempt has the same key, so another tab that withdraws the order also ends these attempts.
async function placePatiently(body, key, waitToRetry) {
  for (;;) {
    try {
      return await placeOrder(body, key);
    } catch (error) {
      if (!error.isBusy || !(await waitToRetry(error.retryAfterS || 1))) {
        throw error;
      }
    }
  }
}

// Resolves with the order's current state, or with null if it was never accepted and never will be. The server waits up
// to `waitS` seconds for the order to complete.
export async function stateOf(order, waitS = 0) {
  try {
    if (order.orderId) {
      return await getOrder(order.orderId, waitS);
    }
    const state = await getOutcome(order.key);
    if (!state.reasons.some(({ code }) => code === "withdrawn")) {
      keepAsAccepted(order, state);
      return state;
    }
  } catch (error) {
    if (error.code !== "order_not_found") {
      throw error;
    }
  }
  removeOrder(order);
  return null;
}

// Polls until the order has completed and the tab is visible, and resolves with its final state. Meanwhile it calls
// `onWaiting` with "processing", "slow", "unavailable" or "unknown" (the order may not have been accepted).
export async function follow(order, onWaiting) {
  const startedAt = performance.now();
  for (;;) {
    // Browsers limit the connections per host, so hidden tabs do not poll.
    await visible();
    let pauseMs = PAUSE_MS;
    try {
      const state = outcomes.get(order) ?? (await stateOf(order, WAIT_S));
      outcomes.delete(order);
      if (state?.status !== "PENDING") {
        await visible();
        return state;
      }
      onWaiting(performance.now() - startedAt > SLOW_AFTER_MS ? "slow" : "processing");
    } catch (error) {
      if (error.isFinal) {
        throw error;
      }
      onWaiting(order.orderId ? "unavailable" : "unknown");
      if (error.isBusy) {
        pauseMs += error.retryAfterS * 1_000;
      }
    }
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

// Waits `ms` milliseconds, and then until the tab is visible. Resolves early, with true, when the customer returns to
// the tab or `waker` dispatches "wake".
export async function pause(ms, waker) {
  const done = new AbortController();
  const isWoken = await new Promise((resolve) => {
    setTimeout(resolve, ms, false);
    for (const [target, type] of [[document, "visibilitychange"], [waker, "wake"]]) {
      target.addEventListener(type, () => resolve(true), { signal: done.signal });
    }
  });
  done.abort();
  await visible();
  return isWoken;
}

async function visible() {
  while (document.visibilityState !== "visible") {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}

// crypto.randomUUID is available only over HTTPS or on localhost.
function randomKey() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
