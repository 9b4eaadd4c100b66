"""The queue's record of an order, and the types of its fields. Start with order_record.py."""
