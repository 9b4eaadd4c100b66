"""The payment service: a simulated bank that takes part in two-phase commit, alone or as a Raft cluster.

Read in this order:

1. payments.py authorises, captures and refunds, with the outcomes of simulated_gateway.py.
2. journal_format.py has the journal's tables, and rebuild.py fills a lost journal from the orders.
3. payment_machine.py and replicated_payments.py replicate the journal, and retention.py bounds it.

The subpackage `shop` collects real money through Stripe, after the commit.
"""
