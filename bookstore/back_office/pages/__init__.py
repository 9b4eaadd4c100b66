"""One Flask blueprint per page. The app registers the `blueprint` of every module in this package, under /office."""
