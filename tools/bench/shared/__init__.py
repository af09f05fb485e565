"""What one client gets while another keeps the store busy, on the set-up of `bench deployed`."""
