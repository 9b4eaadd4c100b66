// Describes an order that has a bill. "Order Approved" means only that its books are reserved: the bill tells the rest.

import { element, NOT_CHARGED, orderLine } from "./messages.js";
import { settings } from "./settings.js";
import { money, when } from "./text.js";

const CAUSES = {
  expired: ["The time to pay has run out", "We received no payment in time, so your order is cancelled."],
  cancelled: ["Order cancelled", "The shop has cancelled your order."],
  withdrawn: ["Order cancelled", "You cancelled this order."],
  notOpened: ["We could not take your payment", "We could not open the payment page, so your order is cancelled. This was our fault, and we are sorry."],
};

const paragraph = (...parts) => element("p", "", ...parts);

// `order` is what this browser remembers of the order. It has only an id if the order was placed elsewhere.
export function billParts(order, state) {
  const amount = (cents) => money(cents, state.currency, state.currencyDecimals);
  const [heading, ...parts] = describe(order, state, amount).filter(Boolean);
  const body = parts.map((part) => (typeof part === "string" ? paragraph(part) : part));
  return [element("strong", "", heading), orderLine(state.orderId, state.orderNumber), ...body];
}

function describe(order, state, amount) {
  const { bill } = state;
  const refunded = bill.refundedCents > 0 && `We have refunded ${amount(bill.refundedCents)}.`;
  const received = `You paid ${amount(bill.paidCents)}.`;
  const cancelled = bill.cause && "Your order is cancelled.";
  if (bill.disputed) {
    return ["Your payment is disputed", cancelled, received, refunded, `Your bank decides what happens to the money. ${contactUs()}`];
  }
  switch (bill.state) {
    case "due":
      return due(order, state, amount);
    case "paid":
      return [
        "Thank you! Your order is paid",
        `${amount(bill.paidCents)} paid${state.taxCents && bill.paidCents === bill.amountCents ? `, including ${amount(state.taxCents)} tax` : ""}.`,
        refunded,
        progress(order, state),
        whereToCollect(order, state),
        settings.sendsEmail && !progress(order, state) && !refunded && "If you gave an email address, we send your receipt there.",
      ];
    case "closing":
      return ["We are cancelling your order", "Please do not pay for it. This page shows the outcome as soon as we have it."];
    case "lapsed":
      return [...(CAUSES[bill.cause] ?? ["Order cancelled"]), NOT_CHARGED];
    case "refunding":
      return ["Your refund is in progress", cancelled, received, refunded, "A refund can take several days to reach you.", progress(order, state)];
    case "refunded":
      return ["Order refunded", cancelled, refunded];
    case "refundOwed":
      return ["We owe you a refund", cancelled, received, refunded, `We still have to return money to you. ${contactUs()}`, progress(order, state)];
    default:
      return ["Your order", contactUs()];
  }
}

function due(order, state, amount) {
  const { bill } = state;
  const [total, deadline] = [amount(bill.amountCents), when(bill.dueAt)];
  const received = `We have received ${amount(bill.paidCents)}, but the total is ${total}.`;
  // After the shop has reversed a payment, books that are packed or gone can be unpaid again.
  const isReopened = state.sentAt || state.collectedAt || (state.readyAt && bill.method === "prepayment");
  if (bill.missingCents && bill.method !== "stripe" && (bill.paidCents > 0 || isReopened)) {
    const missing = amount(bill.missingCents);
    const how = bill.method === "prepayment" ? account(bill, [["Amount", missing]]) : "Please pay it in the shop.";
    return [`${missing} is still to pay`, received, how, progress(order, state)];
  }
  if (bill.paidCents > 0) {
    return ["Your payment does not match the total", `${received} ${contactUs()}`, bill.method === "prepayment" && account(bill), progress(order, state)];
  }
  const mailed = settings.sendsEmail && "If you gave an email address, we also send these details there.";
  if (bill.method === "prepayment") {
    const next = `Your books are reserved. We ${order.isCollected ? "get them ready" : "process your order"} when the money arrives.`;
    return ["Please transfer the money", next, account(bill, [["Amount", total]], [["Pay by", deadline]]), mailed];
  }
  if (bill.method === "onCollection") {
    const where = [settings.name, settings.address].filter(Boolean).join("\n");
    const heading = state.readyAt ? "Your books are ready for collection" : "Your books are reserved";
    return [heading, "You pay when you collect them.", facts([["To pay", total], ["Where", where], ["Collect by", deadline]]), mailed];
  }
  if (!bill.url) {
    return ["Your order is awaiting payment", `Your books are reserved, and ${total} is due. We are opening the payment page…`];
  }
  return [
    "Your order is awaiting payment",
    `Your books are reserved. Please pay ${total} by ${deadline}.`,
    element("p", "hint", "If you have just paid, this page confirms it in a moment."),
  ];
}

function account({ accountHolder, iban, bic, account: details, reference }, before = [], after = []) {
  const grouped = iban?.replace(/\s/g, "").replace(/.{4}(?=.)/g, "$& ");
  const rows = [["Account holder", accountHolder], ["IBAN", grouped], ["BIC", bic], ["Account", details], ["Reference", reference]];
  return facts([...before, ...rows, ...after]);
}

function facts(rows) {
  const filled = rows.filter(([, value]) => value);
  return element("dl", "facts", ...filled.flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
}

// Says whether the order is ready, collected or sent. Returns "" before that.
export function progress(order, { bill, readyAt, collectedAt, sentAt }) {
  if (collectedAt) {
    return `Collected on ${when(collectedAt)}.`;
  }
  if (readyAt) {
    return `Ready for collection since ${when(readyAt)}.`;
  }
  // Earlier versions marked a collection as sent.
  const isCollection = bill?.method === "onCollection" || order.isCollected;
  return sentAt ? `${isCollection ? "Packed on" : "Sent on"} ${when(sentAt)}.` : "";
}

// Until the order is ready, only the browser that ordered knows its delivery option.
function whereToCollect(order, { bill, readyAt, collectedAt, sentAt }) {
  const isWaiting = readyAt || (order.isCollected && bill.method !== "onCollection" && !collectedAt && !sentAt);
  return isWaiting && settings.address && `Collect your books at ${settings.address.split("\n").join(", ")}.`;
}

function contactUs() {
  const ways = [settings.email, settings.phone].filter(Boolean).join(" or ");
  return `Please contact us${ways && ` at ${ways}`}.`;
}
