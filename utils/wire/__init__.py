"""Converts orders, their clocks and their records to protobuf messages and back, and validates what arrives."""
