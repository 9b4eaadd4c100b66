// Places orders. One click places at most one order, which never costs more than the displayed total.

import { basket } from "./basket.js";
import { BusyNotice } from "./busy_notice.js";
import { describeDevice } from "./device.js";
import * as earlierOrders from "./earlier_orders.js";
import { clearErrors, showError } from "./form_errors.js";
import { _ } from "./i18n.js";
import { $, approvedParts, button, element, fill, link, NOT_CHARGED, orderLine, rejectedLine, WAITING } from "./messages.js";
import { follow, removeOrder, keepShown, keptOrders, shownOrder, stateOf, submit } from "./order.js";
import { showSuggested } from "./recommendations.js";
import { isDefaultShop, refreshSettings, settings } from "./settings.js";
import { ShopError } from "./shop.js";
import { money } from "./text.js";

// After an order completes, the basket and the recommendations may change the page's height for this long.
const AT_REST_AFTER_MS = 2_000;

// Consumer law in the EU and the UK requires the button to say that the order obliges the customer to pay.
const orderLabel = () => (settings.live ? _("Order with obligation to pay") : _("Place order"));

export class Checkout {
  #form;
  #totals;
  #inFlight = false;

  constructor(form, totals) {
    this.#form = form;
    this.#totals = totals;
    $("checkout-form").addEventListener("submit", (event) => {
      event.preventDefault();
      // A phone's Go key can submit a form that has no submit button.
      if (!settings.live) {
        this.#press();
      }
    });
    if (settings.live) {
      $("submit-button").addEventListener("click", () => this.#press());
    }
    totals.addEventListener("change", () => this.#enableButton());
    this.#setBusy(false);
  }

  // Resumes polling the orders that were still pending when the page was closed or reloaded.
  async resume() {
    const kept = keptOrders();
    // An order that has a bill is shown with the earlier orders.
    const shown = kept.some(({ key, billState }) => billState && key === shownOrder()?.key) ? null : shownOrder();
    const latest = shown ?? kept.filter(({ ended }) => !ended).at(-1);
    for (const order of kept) {
      if (order.key !== latest?.key) {
        earlierOrders.show(order);
      }
    }
    if (latest) {
      await this.#whileBusy(() => this.#follow(latest, { isPressed: false, isShown: Boolean(shown) }));
    }
  }

  // `again` is true if the customer confirmed ordering books that are already in a pending order. `agreedCents` is a
  // new total that the customer confirmed, and may differ from the displayed total. `replaced` is the unpaid order that
  // the customer wants to cancel in favour of this one.
  async #press({ again = false, agreedCents = null, replaced = null } = {}) {
    if (this.#inFlight) {
      return;
    }
    clearErrors();
    if (!basket.lines.length) {
      showError({ message: _("Your basket is empty."), field: "/items" });
    } else if (!settings.live && !$("terms").checked) {
      showError({ message: _("Accept the terms and conditions to order."), field: "/termsAndConditionsAccepted" });
      $("terms").focus();
    } else {
      await this.#whileBusy(() => this.#order(agreedCents ?? this.#totals.totalCents, again, replaced));
    }
  }

  async #order(shownTotalCents, again, replaced) {
    // Read the form before any await, because the customer agreed to the values that were shown at the click.
    const body = this.#body(shownTotalCents);
    const details = { lines: basket.lines, method: body.paymentMethod };
    const entries = this.#entries();
    const notice = new BusyNotice(() => this.#entries() === entries);
    if (!(await this.#check(body))) {
      return;
    }
    const pending = await this.#settleEarlier();
    if (pending === "bought") {
      return;
    }
    if (pending && settings.live) {
      // The customer has ordered in another tab. Both tabs lead to the same bill.
      await this.#follow(pending);
      return;
    }
    if (pending && !again) {
      const yes = button(_("Order them again"), () => this.#press({ again: true }));
      showProblem(_("You have already ordered these books"), _("That order is still being processed."), [], pending.orderId && orderLine(pending.orderId, pending.orderNumber), yes);
      return;
    }
    if (replaced && !(await this.#cancel(replaced))) {
      return;
    }
    const unpaid = unpaidOrders().find(({ items }) => items.some((item) => basket.contains(item)));
    if (unpaid) {
      const sentence = _("It has some of these books. Pay for that order first, or replace it with this one.");
      showProblem(_("You already have an unpaid order"), sentence, [], null, this.#replaceButton(unpaid));
      return;
    }
    // Another tab may have changed the basket in the meantime.
    if (JSON.stringify(body.items) !== JSON.stringify(basket.items)) {
      showProblem(_("Your basket has changed"), _("Nothing was ordered. Please review it and press “%(button)s” again.", { button: orderLabel() }));
      return;
    }
    try {
      const order = await submit(body, details, (seconds) => notice.wait(seconds));
      earlierOrders.dismissLapsed();
      await this.#follow(order);
    } catch (error) {
      $("progress").replaceChildren();
      // The shop may have refused the order because its settings have changed.
      refreshSettings(true).catch(() => {});
      if (error.code === "too_many_unpaid" && unpaidOrders().length) {
        showProblem(...explain(error), null, this.#replaceButton(unpaidOrders().at(-1)));
        return;
      }
      if (error.code !== "total_raised") {
        throw error;
      }
      const total = money(error.totalCents);
      const label = settings.live ? _("Order and pay %(total)s", { total }) : _("Order for %(total)s", { total });
      const yes = button(label, () => this.#press({ again, agreedCents: error.totalCents }));
      const sentence = _("Your total has changed from %(before)s to %(total)s. Nothing was ordered.", { before: money(shownTotalCents), total });
      showProblem(_("The price has gone up"), sentence, [], null, yes);
    }
  }

  // Shows all mistakes together, and resolves with true if there are none. Call it before any await, so that it judges
  // the total that was shown at the click. The demonstration leaves its fields to the verification services.
  async #check(body) {
    const hasTotal = this.#totals.totalCents !== undefined || isDefaultShop();
    const obstacles = hasTotal ? [] : this.#totals.obstacles;
    const mistakes = settings.live ? await this.#form.check(body) : [];
    const others = obstacles.filter(({ field }) => !mistakes.some((mistake) => mistake.field === field));
    if (mistakes.length) {
      showProblem(_("Please check your details"), _("Nothing was ordered."), [...mistakes, ...others]);
    } else if (!hasTotal) {
      showProblem(_("We cannot show your total yet"), _("Nothing was ordered."), obstacles);
    }
    return hasTotal && !mistakes.length;
  }

  #replaceButton(unpaid) {
    return button(_("Replace my unpaid order, with obligation to pay"), () => this.#press({ replaced: unpaid }));
  }

  // Cancels an unpaid order, so that its copies are free for the new one. Resolves with true if its bill has lapsed.
  async #cancel(order) {
    // During a pause, the customer would lose the old order and get no new one.
    await refreshSettings(true).catch(() => {});
    if (settings.pauseNotice) {
      throw new ShopError("orders_paused", settings.pauseNotice);
    }
    const state = await stateOf(order);
    // The basket is the new order, so the old order's books must not return to it.
    basket.putBack(order.orderId, []);
    const billState = state ? await earlierOrders.showBill(order, state).cancel() : "lapsed";
    if (billState === "lapsed") {
      earlierOrders.dismiss(order);
    } else {
      const heading = billState === "paid" ? _("Your earlier order is already paid") : _("Your earlier order is not cancelled yet");
      showProblem(heading, _("Nothing new was ordered. Please check that order and your basket, and try again."));
    }
    return billState === "lapsed";
  }

  // Checks the outcome of every earlier order before a new order is sent. Resolves with "bought" if an earlier order
  // was approved. Otherwise resolves with a pending order that contains a book from the basket, or with undefined.
  async #settleEarlier() {
    let pending;
    for (const order of keptOrders().filter(({ ended }) => !ended)) {
      const state = await stateOf(order);
      if (state?.status === "Order Approved") {
        await this.#follow(order);
        return "bought";
      }
      if (state?.status === "Order Rejected") {
        earlierOrders.showOutcome(order, state);
      } else if (state && order.items.some((item) => basket.contains(item))) {
        pending = order;
      }
    }
    return pending;
  }

  async #whileBusy(work) {
    clearErrors();
    keepShown(null);
    $("progress").replaceChildren();
    $("problem").replaceChildren();
    this.#setBusy(true);
    try {
      await work();
    } catch (error) {
      $("progress").replaceChildren();
      showProblem(...explain(error));
    } finally {
      this.#setBusy(false);
    }
  }

  #setBusy(busy) {
    this.#inFlight = busy;
    this.#enableButton();
    const button = $("submit-button");
    button.classList.toggle("loading", busy);
    $("submit-label").textContent = busy ? _("Placing your order…") : orderLabel();
    button.querySelector(".spinner")?.remove();
    if (busy) {
      button.prepend(element("span", "spinner loading"));
    }
  }

  // The customer must see the total before ordering.
  #enableButton() {
    $("submit-button").disabled = this.#inFlight || this.#totals.isAwaited;
  }

  // Resolves when the order completes, or has taken so long that the form should be enabled again. `isPressed` is true
  // if the customer has just clicked the button. `isShown` is true if this tab has shown the order before.
  async #follow(order, { isPressed = true, isShown = true } = {}) {
    const box = element("div", "alert success");
    box.dataset.cy = "alert-success";
    const showWaiting = (waiting) => {
      if (box.dataset.waiting !== waiting) {
        box.dataset.waiting = waiting;
        const heading = element("strong", "", order.orderId ? _("Order submitted!") : _("Your last order"));
        // The course's browser tests look for the id in this message.
        const name = order.orderNumber && `${order.orderNumber} (${order.orderId})`;
        fill(box, heading, order.orderId && orderLine(order.orderId, name), element("p", "", WAITING[waiting]));
      }
    };
    const showBox = () => {
      $("progress").replaceChildren(box);
      keepShown(order);
    };
    if (isShown) {
      showWaiting("processing");
      showBox();
    }
    if (isPressed) {
      // Scrolling forces a layout, so wait for the next frame to let the request go out first.
      requestAnimationFrame(() => box.scrollIntoView({ block: "nearest" }));
    }
    await new Promise((resolve, reject) => {
      const onWaiting = (waiting) => {
        if (!box.childElementCount) {
          showBox();
        }
        showWaiting(waiting);
        if (waiting === "slow") {
          resolve();
        }
      };
      follow(order, onWaiting)
        .then((state) => this.#showOutcome(order, state, box, isPressed))
        .then(resolve, reject);
    });
  }

  #showOutcome(order, state, box, isPressed) {
    // The progress box is not on the page if the customer has started another order or has just opened the page.
    if (!box.isConnected) {
      earlierOrders.showOutcome(order, state);
      return;
    }
    if (!state) {
      throw new ShopError("withdrawn", "The order did not arrive.");
    }
    if (state.bill) {
      keepShown(null);
      $("progress").replaceChildren();
      const bill = earlierOrders.showBill(order, state);
      if (isPressed) {
        bill.goToPayment();
      }
      bill.goToOrderPage();
      return;
    }
    // An order is stored until its outcome has been shown, so this is also true after a reload during the wait.
    const isNews = isPressed || keptOrders().some(({ key }) => key === order.key);
    // Remove the order's books from the basket before deleting the stored order. Otherwise another tab could order the
    // same books again.
    earlierOrders.applyOutcome(order, state);
    removeOrder(order);
    showSuggested(state.suggestedBooks);
    if (state.status === "Order Approved") {
      fill(box, ...approvedParts(order, state));
      if (isNews) {
        keepInSight(box);
      }
    } else {
      keepShown(null);
      $("progress").replaceChildren();
      showProblem(_("Order Rejected"), NOT_CHARGED, state.reasons, rejectedLine(state));
    }
  }

  #entries() {
    return JSON.stringify([this.#form.fields, basket.items]);
  }

  #body(shownTotalCents) {
    return {
      ...this.#form.fields,
      items: basket.items,
      shownTotalCents,
      shownCurrency: settings.currency,
      ...describeDevice(),
    };
  }
}

// Returns this browser's unpaid orders that the customer can cancel. Only the shop can cancel the others.
function unpaidOrders() {
  return keptOrders().filter(({ method, billState }) => method === "stripe" && ["due", "closing"].includes(billState));
}

// Returns the arguments of showProblem for an order that was not accepted.
function explain(error) {
  const again = _("Press “%(button)s” again: it will not be placed twice.", { button: orderLabel() });
  if (error.code === "order_rejected") {
    return [_("Order Rejected"), NOT_CHARGED, error.reasons.length ? error.reasons : [{ message: error.message, field: "" }]];
  }
  if (["withdrawn", "idempotency_key_reused"].includes(error.code)) {
    return [_("We did not receive your order"), _("Nothing was ordered. Please press “%(button)s” again.", { button: orderLabel() })];
  }
  if (error.code === "orders_paused") {
    return [_("Nothing was ordered"), error.message];
  }
  if (error.isBusy) {
    return [_("The shop is very busy"), _("Nothing was ordered. Please try again in a moment.")];
  }
  if (error.isFinal) {
    return [_("We could not process your order"), error.reasons.length ? _("Please correct it and try again.") : error.message, error.reasons];
  }
  if (error.code === "unreachable") {
    return [_("We cannot reach the shop"), `${_("Your order may or may not have been received.")} ${again}`];
  }
  if (error.code === "order_unconfirmed") {
    return [_("Your order is not confirmed yet"), `${_("We do not know whether it was accepted.")} ${again}`, [], error.orderId && orderLine(error.orderId)];
  }
  if (error.code === "too_many_unpaid") {
    return [_("We cannot reserve these books"), _("Nothing was ordered."), error.reasons.length ? error.reasons : [{ message: error.message, field: "/items" }]];
  }
  if ([409, 429].includes(error.status) || error.reasons?.length) {
    return [_("We could not take your order"), error.reasons.length ? _("Nothing was ordered.") : error.message, error.reasons];
  }
  if (error.status === 503) {
    return [_("The shop is temporarily unavailable"), _("Nothing was ordered. Please try again in a moment.")];
  }
  if (error.status) {
    return [_("Something went wrong on our side"), again];
  }
  throw error;
}

// Keeps the box in view while the basket above it shrinks and recommendations appear.
function keepInSight(box) {
  const reveal = () => {
    box.scrollIntoView({ block: "nearest" });
    // A long list of books does not fit, and the heading matters most.
    box.firstElementChild.scrollIntoView({ block: "nearest" });
  };
  reveal();
  const observer = new ResizeObserver(reveal);
  observer.observe(document.body);
  setTimeout(() => observer.disconnect(), AT_REST_AFTER_MS);
}

function showProblem(heading, sentence, reasons = [], order = null, action = null) {
  // The box is a to-do list that shrinks, unless it reports on a placed order or offers an action.
  const tickOff = (item) => {
    if (!order && !action) {
      (list.childElementCount > 1 ? item : box).remove();
    }
  };
  const marked = reasons.map((reason) => {
    const field = showError(reason, () => tickOff(item));
    const item = reasonItem(reason.message, field);
    return { field, item };
  });
  // The list follows the form, whose order depends on the shop and on the destination.
  const fields = [null, ...document.querySelectorAll("[aria-invalid]")];
  marked.sort((one, other) => fields.indexOf(one.field) - fields.indexOf(other.field));
  const list = marked.length > 0 && element("ul", "", ...marked.map(({ item }) => item));
  const box = element("div", "alert error", element("strong", "", heading), order, list, element("p", "", sentence), action);
  box.dataset.cy = "alert-error";
  $("problem").replaceChildren(box);
  $("problem").focus();
}

// Returns a list item that links to the field, if there is one.
function reasonItem(message, field) {
  if (!field) {
    return element("li", "", message);
  }
  const toField = link(message, `#${field.id}`);
  toField.addEventListener("click", (event) => {
    event.preventDefault();
    field.focus();
  });
  return element("li", "", toField);
}
