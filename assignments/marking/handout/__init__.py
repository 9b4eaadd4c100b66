"""The builder of the students' folder, with that folder's README and Makefile."""
