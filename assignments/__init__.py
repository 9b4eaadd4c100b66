"""The course: one file for each task that students complete, and the marker in `marking`."""
