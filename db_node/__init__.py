"""The database: a replicated key-value store of books, prices and stock, and a participant in two-phase commit.

Read in this order:

1. keyspace.py has the values, and reserves copies for undecided orders. Its types are in values.py.
2. database_machine.py applies the commands of the log to them.
3. servicer.py serves reads and writes, and replicated_participant.py serves two-phase commit.
4. book_index.py finds books by their names.
5. node.py connects these parts.
"""
