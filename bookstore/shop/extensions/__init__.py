"""What the shop adds to each service and to the commands. utils/extensions.py loads each package's `extension`."""
