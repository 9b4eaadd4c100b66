"""What the shop adds to the `bookstore` command."""
