"""What each experiment does, and what it says about the events that it observes."""
