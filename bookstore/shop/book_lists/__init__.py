"""Book lists in CSV, TSV, Excel or JSON: parsing, validation and comparison with the catalogue."""
