"""Which of an order's email is due, and which addresses can receive it."""
