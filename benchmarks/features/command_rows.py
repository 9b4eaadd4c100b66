"""The rows for `python -m bookstore`."""

from typing import Final

from benchmarks.features.rows import Command, Job, SlowStep, Up

_DAYS: Final = "--from {first_day} --to {last_day}"
_REMOVE_BOOK: Final = Command("books remove {own_book.book_id}")
_STORE_SECRET: Final = Command("secrets set SMTP_URL", typed="{smtp_url}", slow_step=SlowStep.RESTART)
_BACK_UP: Final = Command("backup {folder}/shop.backup", Job.ALL)
_LOSES_A_NODE: Final = "it needs a node that is new or has lost its disk"

READS: Final = (
    Command("--help"),
    Command("status"),
    Command("logs", Job.ALL),
    Command("logs --order {order.id}", Job.ALL),
    Command("db get stock:{book.key}"),
    Command("db list stock:", Job.BOOKS_CSV, shows="{book.key}"),
    Command("db status"),
    Command("cluster status order_queue"),
    Command("cluster log order_queue"),
    Command("cluster log order_queue --order {order.id}", Job.ALL),
    Command("cluster log order_queue --folder {queue_folder}", Job.ALL),
    Command("orders in-doubt"),
    Command("backups"),
    Command("settings export", shows="Quay Books"),
    Command("secrets list"),
    Command("books list", Job.BOOKS_CSV),
    Command("books list {book.title}", shows="{book.book_id}"),
    Command("books list --low-stock", Job.BOOKS_CSV),
    Command("books export {folder}/books.csv", Job.BOOKS_CSV),
    Command("books export {folder}/books.xlsx", Job.BOOKS_XLSX),
    Command("books import {all_books} --again --counts on-hand", Job.ALL, note="a preview of all books"),
    Command("books show {book.book_id}", shows="{book.title}"),
    Command("books show {book.details.isbn}", shows="{book.title}"),
    Command("books progress"),
    Command("orders show {order}", shows="{order.name}"),
    Command("orders emails {order}"),
    Command("orders list", Job.ORDERS_CSV, shows="{order}"),
    Command("orders list --to-pack", Job.ORDERS_CSV, shows="{order}"),
    Command("orders list --customer {order.contact}", shows="{order}"),
    Command("orders list --customer {order.name}", Job.ORDERS_CSV, shows="{order}"),
    Command("orders export {folder}/orders.csv", Job.ORDERS_CSV),
    Command("orders export {folder}/orders.xlsx", Job.ORDERS_XLSX),
    Command("orders totals " + _DAYS, Job.ORDERS_CSV),
    Command("orders slips {order}"),
    Command("orders slips", Job.ALL),
    Command("ledger totals " + _DAYS, Job.LEDGER_CSV),
    Command("ledger export {folder}/ledger.csv " + _DAYS, Job.LEDGER_CSV),
    Command("audit", Job.ALL),
    Command("backup-key {folder}/key"),
    Command("restore --check {folder}/shop.backup", Job.ALL, before=(_BACK_UP,)),
    _BACK_UP,
)

CHANGES: Final = (
    Command("db set note:{unique} text"),
    Command("db take {own_book.title} 1"),
    Command("settings import {settings} --yes"),
    Command("back-office link"),
    Command("books import {book_list} --yes", note="one book"),
    Command("books add 'Tide Tables {unique}' --price 12.50 --copies 3"),
    Command("books edit {own_book.book_id} --price 99.00"),
    Command("books stock {own_book.book_id} +2"),
    Command("books count {own_book.book_id} 7"),
    _REMOVE_BOOK,
    Command("books restore {own_book.book_id}", before=(_REMOVE_BOOK,)),
    Command("books cover {own_book.book_id} {image}"),
    Command("books covers {cover_folder} --yes", note="one cover"),
    Command("orders pack {paid}"),
    Command("orders ship {paid}"),
    Command("orders unsend {shipped}"),
    Command("orders address {paid} --street '3 Quay Street'"),
    Command("orders contact {paid} {unique}@example.com"),
    Command("orders note {paid} Fragile"),
    Command("orders resend {mailed} 1"),
    Command("orders ready {to_collect}"),
    Command("orders collected {to_collect}"),
    Command("orders payment {unpaid} --amount {unpaid.total}"),
    Command("orders paid {unpaid} --amount {unpaid.total}"),
    Command("orders reverse {paid} {payment_entry}"),
    Command("orders settle {overpaid} --keep 1.00"),
    Command("orders cancel {unpaid}"),
    Command("orders refund {paid} --reason Returned"),
    Command("orders refunded {refunded}"),
    Command("orders release {in_review}"),
    Command("orders close-withdrawal {withdrawn}"),
    Command("orders erase {shipped.contact}"),
)

# These disturb the shop, or leave it unfit for other rows.
LAST: Final = (
    Command("orders pack", Job.ALL),
    _STORE_SECRET,
    # The shop's variable still supplies a value, so nothing restarts.
    Command("secrets remove SMTP_URL", before=(_STORE_SECRET,)),
    Command("cluster snapshot db_node", Job.ALL),
    Command("cluster transfer order_queue"),
    Command("down", Job.ALL),
    Up("up", Job.ALL),
    Command("reset --confirm 'Quay Books'", Job.ALL),
)

UNTIMED: Final = (
    Command("dev", untimed="it runs until it is stopped"),
    Command("run", untimed="it runs until it is stopped"),
    Command("cluster add", untimed=_LOSES_A_NODE),
    Command("cluster replace", untimed=_LOSES_A_NODE),
    Command("cluster remove", untimed="it would leave the shop with two nodes"),
    Command("cluster recover", untimed="it needs a cluster whose majority has lost its data"),
    Command("orders cancel", note="a pending order", untimed="it needs an order that cannot be decided"),
    Command("orders waive", untimed="it needs a participant that has lost its vote"),
    Command("settings reopen", untimed="it needs a shop that has lost changes"),
    Command("ledger reopen", untimed="it needs a shop that has lost changes"),
    Command("upgrade finish", untimed="it needs a shop of the previous release"),
    Command("payments check", untimed="it calls Stripe, and not the shop"),
    Command("ai check", untimed="it calls Google, and not the shop"),
)
