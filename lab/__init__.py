"""The lab: a web page that shows the running bookstore and injects faults into it.

Read the modules in this order:

1. `recording_file` and `timeline` collect the events that all processes record.
2. `board` holds what the page shows, and `app` streams it to the browser, whose code is in `page`.
3. `faults` injects faults, `customers` places orders, and `promises` checks the guarantees meanwhile.
4. `experiments` runs the guided `scenarios`, which narrate only what the timeline shows.
5. `session` connects all of these, and `server` starts it for the first visitor.
6. Under Compose, `in_containers` starts it, and `container_process` controls each service through its `supervisor`.
"""
