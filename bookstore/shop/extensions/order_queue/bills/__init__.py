"""Bills and refunds. The queue records them, and hands out their steps to the executors."""
