"""The part of the state machine that keeps completed orders until PostgreSQL has them."""
