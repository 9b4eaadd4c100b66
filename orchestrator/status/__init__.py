"""What has become of an accepted order: its status and its event history."""
