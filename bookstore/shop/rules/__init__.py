"""The rules of the shop, which its extensions of the services and the back office share.

Read the packages in this order:

1. `record` is what the shop adds to the queue's record of an order.
2. `changes` has everything that can happen to a completed order, and `billing` has the rules of its money.
3. `accounts` turns each change of money into the ledger's entries, and `invoices` prints them.
4. `orders` and `mail` derive what the owner sees, and which email is due.

docs/develop/shop.md explains the design.
"""
