"""Emails the owner of a live shop about a fault on Today that lasts 15 minutes, and again when it has ended.

The back office does this, because it may run every check, and it keeps running while the other services are down. It
talks to the mail server itself, and not through the queue's outbox. `watcher` runs the checks and sends the email,
`timeline` decides when one is due, and `memory` stores what the owner has been told.

| what happens | outcome |
|---|---|
| The shop is not live. | Only its settings are read. Without a mail server, nothing runs at all. |
| The queue, or another service, is slow or down. | That is a fault. Older faults that it may hide do not end. |
| The database is down, or back without its data. | The owner's address comes from `memory`. |
| The mail server fails. | The log and Today say so. The email is retried, also after its fault has ended. |
| The mail server refuses the orchestrator's login. | The email waits, because more logins could get the shop banned. |
| The mail server is slow. | The checks wait. The email is dropped if another instance sends it first. |
| The mail server's reply is lost. | The email is sent again. |
| The back office restarts. | It knows what it has reported. Other faults start their 15 minutes again. |
| Its disk is full. | The log says so. The email is sent, and may be repeated after a restart. |
| There are several instances. | They share `memory`. While the database is down, each sends its own email. |
| A check raises an exception. | That is a fault too. |
| The back office, or its machine, is down. | Nobody is told (docs/operate/limits.md). |
"""
