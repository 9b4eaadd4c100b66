"""Reads workbooks. The calamine library reads the values, and a scanner for each file format reads the rest."""
