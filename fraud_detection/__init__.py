"""Scores an order's fraud risk: first the user check (event D), then the card or bank account check (event E).

Read in this order:

1. rules.py turns an order and its counts into a score.
2. detector.py collects those counts, in the bounded windows of velocity.py and links.py.
3. servicer.py performs both events, and may ask a generative model (second_opinion.py).
"""
