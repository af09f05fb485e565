"""What clients notice while one node fails, on the set-up of `bench deployed`."""
