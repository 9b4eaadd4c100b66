"""The tests, and the simulators that they share. README.md is their map."""
