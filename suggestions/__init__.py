"""Suggests further books during checkout (event F), recommends books for a basket, and searches the catalogue.

Read in this order:

1. servicer.py performs event F.
2. recommender.py collects candidates by author and by vector, and ranking.py keeps those that have a reason.
   fillers.py fills the rest of the list.
3. searcher.py searches by words and by meaning.
4. indexer.py copies the database's books to PostgreSQL, and vectoriser.py adds their vectors.
"""

import os

# The service forks only to start other programs. gRPC's fork handlers would write plain text into its JSON log. gRPC
# reads this variable when it is imported.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
