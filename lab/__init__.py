"""The lab: a web page that shows the running bookstore and injects faults into it."""
