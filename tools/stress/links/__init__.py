"""Real nodes on emulated links with a rate, a delay, a queue and loss."""
