"""Measures how long a failover takes in real shops of releases 1.4 and 1.5 and of this checkout.

`shop` runs a shop and fails its leaders, `conditions` says on what kind of machine, and `report` judges the figures.
"""
