// Describes an order that has a bill. "Order Approved" means only that its books are reserved: the bill tells the rest.

import { _, pgettext } from "./i18n.js";
import { element, NOT_CHARGED, orderLine } from "./messages.js";
import { settings } from "./settings.js";
import { money, when, whereToCollect } from "./text.js";

const CAUSES = {
  expired: [_("The time to pay has run out"), _("We received no payment in time, so your order is cancelled.")],
  cancelled: [_("Order cancelled"), _("The shop has cancelled your order.")],
  withdrawn: [_("Order cancelled"), _("You cancelled this order.")],
  notOpened: [_("We could not take your payment"), _("We could not open the payment page, so your order is cancelled. This was our fault, and we are sorry.")],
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
  const refunded = bill.refundedCents > 0 && _("We have refunded %(amount)s.", { amount: amount(bill.refundedCents) });
  const received = _("You paid %(amount)s.", { amount: amount(bill.paidCents) });
  const cancelled = bill.cause && _("Your order is cancelled.");
  if (bill.disputed) {
    return [_("Your payment is disputed"), cancelled, received, refunded, `${_("Your bank decides what happens to the money.")} ${contactUs()}`];
  }
  switch (bill.state) {
    case "due":
      return due(order, state, amount);
    case "paid":
      if (state.withdrawn) {
        return [_("We have received your withdrawal"), received, refunded, progress(order, state)];
      }
      return [
        _("Thank you! Your order is paid"),
        state.taxCents && bill.paidCents === bill.amountCents
          ? _("%(amount)s paid, including %(tax)s tax.", { amount: amount(bill.paidCents), tax: amount(state.taxCents) })
          : _("%(amount)s paid.", { amount: amount(bill.paidCents) }),
        refunded,
        progress(order, state),
        awaitsCollection(order, state) && whereToCollect(),
        settings.sendsEmail && !progress(order, state) && !refunded && _("If you gave an email address, we send your receipt there."),
      ];
    case "closing":
      return [_("We are cancelling your order"), _("Please do not pay for it. This page shows the outcome as soon as we have it.")];
    case "lapsed":
      return [...(CAUSES[bill.cause] ?? [_("Order cancelled")]), NOT_CHARGED];
    case "refunding":
      return [_("Your refund is in progress"), cancelled, received, refunded, _("A refund can take several days to reach you."), progress(order, state)];
    case "refunded":
      return [_("Order refunded"), cancelled, refunded];
    case "refundOwed": {
      const owed = _("We still have to return %(amount)s to you.", { amount: amount(bill.owedCents) });
      return [_("We owe you a refund"), cancelled, received, refunded, `${owed} ${contactUs()}`, progress(order, state)];
    }
    default:
      return [_("Your order"), contactUs()];
  }
}

function due(order, state, amount) {
  const { bill } = state;
  const [total, deadline] = [amount(bill.amountCents), when(bill.dueAt)];
  const received = _("We have received %(amount)s, but the total is %(total)s.", { amount: amount(bill.paidCents), total });
  // After the shop has reversed a payment, books that are packed or gone can be unpaid again.
  const isReopened = state.sentAt || state.collectedAt || (state.readyAt && bill.method === "prepayment");
  if (bill.missingCents && bill.method !== "stripe" && (bill.paidCents > 0 || isReopened)) {
    const missing = amount(bill.missingCents);
    const how = bill.method === "prepayment" ? account(bill, [[_("Amount"), missing]]) : _("Please pay it in the shop.");
    return [_("%(amount)s is still to pay", { amount: missing }), received, how, progress(order, state)];
  }
  if (bill.paidCents > 0) {
    return [_("Your payment does not match the total"), `${received} ${contactUs()}`, bill.method === "prepayment" && account(bill), progress(order, state)];
  }
  const mailed = settings.sendsEmail && _("If you gave an email address, we also send these details there.");
  if (bill.method === "prepayment") {
    const next = order.isCollected
      ? _("Your books are reserved. We get them ready when the money arrives.")
      : _("Your books are reserved. We process your order when the money arrives.");
    return [_("Please transfer the money"), next, account(bill, [[_("Amount"), total]], [[_("Pay by"), deadline]]), mailed];
  }
  if (bill.method === "onCollection") {
    const where = [settings.name, settings.address].filter(Boolean).join("\n");
    const heading = state.readyAt ? _("Your books are ready for collection") : _("Your books are reserved");
    return [heading, _("You pay when you collect them."), facts([[_("To pay"), total], [_("Where"), where], [_("Collect by"), deadline]]), mailed];
  }
  if (!bill.url) {
    return [_("Your order is awaiting payment"), _("Your books are reserved, and %(total)s is due. We are opening the payment page…", { total })];
  }
  return [
    _("Your order is awaiting payment"),
    _("Your books are reserved. Please pay %(total)s by %(deadline)s.", { total, deadline }),
    element("p", "hint", _("If you have just paid, this page confirms it in a moment.")),
  ];
}

function account({ accountHolder, iban, bic, account: details, reference }, before = [], after = []) {
  const grouped = iban?.replace(/\s/g, "").replace(/.{4}(?=.)/g, "$& ");
  const rows = [[_("Account holder"), accountHolder], [_("IBAN"), grouped], [_("BIC"), bic], [pgettext("bank transfer", "Account"), details], [pgettext("bank transfer", "Reference"), reference]];
  const list = facts([...before, ...rows, ...after]);
  return iban || details ? list : element("div", "", list, paragraph(`${_("We cannot show our bank details here.")} ${contactUs()}`));
}

function facts(rows) {
  const filled = rows.filter(([, value]) => value);
  return element("dl", "facts", ...filled.flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
}

// Says whether the order is ready, collected or sent. Returns "" before that.
export function progress(order, { bill, readyAt, collectedAt, sentAt }) {
  if (collectedAt) {
    return _("Collected on %(time)s.", { time: when(collectedAt) });
  }
  if (readyAt) {
    return _("Ready for collection since %(time)s.", { time: when(readyAt) });
  }
  if (!sentAt) {
    return "";
  }
  // Earlier versions marked a collection as sent.
  const isCollection = bill?.method === "onCollection" || order.isCollected;
  return isCollection ? _("Packed on %(time)s.", { time: when(sentAt) }) : _("Sent on %(time)s.", { time: when(sentAt) });
}

// Until the order is ready, only the browser that ordered knows its delivery option.
function awaitsCollection(order, { bill, readyAt, collectedAt, sentAt }) {
  return readyAt || (order.isCollected && bill.method !== "onCollection" && !collectedAt && !sentAt);
}

function contactUs() {
  const { email, phone } = settings;
  if (email && phone) {
    return _("Please contact us at %(email)s or %(phone)s.", { email, phone });
  }
  return email || phone ? _("Please contact us at %(contact)s.", { contact: email || phone }) : _("Please contact us.");
}
