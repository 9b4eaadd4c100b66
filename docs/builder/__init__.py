"""Builds the manual as a website with Sphinx: `make docs`.

Three modules drive a browser instead, with the tests' harnesses: `lab_site` records the lab's experiments, `animation`
turns one of them into the README's GIF, and `screenshots` takes the manual's pictures.
"""
