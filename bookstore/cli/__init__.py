"""The `bookstore` command, with the subcommands that start and operate a cluster. The shop adds its own."""
