"""What the clusters share: node names, the choice of a consensus engine, status, backup and the cross-check."""
