"""Reads workbooks. Calamine supplies the values, and a scanner for each file format supplies what calamine omits."""
