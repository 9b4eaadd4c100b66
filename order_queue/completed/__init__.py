"""The part of the state machine that changes completed orders: refunds, shipping, bills and email."""
