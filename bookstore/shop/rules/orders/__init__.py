"""What follows from an order's record: its status, its lists, its copies and its timeline."""
