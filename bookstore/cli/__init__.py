"""The `bookstore` command: all argument parsing, printing and exit statuses."""
