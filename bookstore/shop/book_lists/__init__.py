"""Book lists in CSV, TSV, Excel or JSON: parsing, validation, comparison with the catalogue, and export."""
