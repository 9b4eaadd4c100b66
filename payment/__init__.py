"""The payment service: a simulated bank that takes part in two-phase commit, alone or as a Raft cluster.

Read in this order:

1. payments.py authorises, captures and refunds, with the outcomes of simulated_gateway.py.
2. journal_format.py has the journal's tables, and rebuild.py fills a lost journal from the orders.
3. payment_machine.py and replicated_payments.py replicate the journal, and retention.py bounds it.

Through extension.py, the shop adds the providers that collect real money after the commit.
"""
