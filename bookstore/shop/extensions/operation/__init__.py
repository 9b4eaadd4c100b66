"""What the shop adds to the code that reads the files of a queue node."""
