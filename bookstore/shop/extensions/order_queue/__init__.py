"""What the shop adds to the order queue. extension.py assembles it, and machine.py has the replicated state."""
