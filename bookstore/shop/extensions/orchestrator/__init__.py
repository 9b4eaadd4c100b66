"""What the shop adds to the orchestrator: bills, email, and the pages on which customers follow their orders."""
