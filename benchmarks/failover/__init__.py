"""Measures how long a failover takes in a real shop, and compares that with fixed goals.

`shop` runs a shop and fails its leaders, `conditions` says on what kind of machine, and `report` judges the figures.
"""
