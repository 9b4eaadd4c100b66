"""The marker of the assignments: `make mark`, `make grades` and `make handout`.

Read `marker` first. It loads a student's file as a `submission`, and passes it to the module that is named after the
assignment, which searches for a run that breaks a property. `watchdog` runs the marker in a child process. The model
checker is the bookstore's own, in tests/faults/model.
"""
