"""`python -m bookstore`, and the installed command `bookstore`."""

from bookstore.cli.main import main

if __name__ == "__main__":
    main()
