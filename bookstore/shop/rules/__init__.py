"""The rules of the shop, which the services and the back office share. No protocol imports them.

Read the packages in this order:

1. `settings` and `catalogue` say what the shop sells, and on which terms.
2. `record` is what the queue stores about an order. It is the only part that the checkout and the queue know.
3. `changes` has everything that can happen to a completed order, and `billing` has the rules of its money.
4. `accounts` turns each change of money into the ledger's entries, and `invoices` prints them.
5. `orders` and `mail` derive what the owner sees, and which email is due. `text` formats it for people.

docs/develop/shop.md explains the design.
"""
