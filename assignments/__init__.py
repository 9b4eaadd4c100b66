"""Files for students to complete. Only the marker, tests/faults/marking, loads them."""
