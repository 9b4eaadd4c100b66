"""The rules of real payments: a bill's terms, the events that change it, and its next step."""
