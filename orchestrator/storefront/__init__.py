"""The pages and images that the storefront's web server forwards to the orchestrator."""
