"""One request: which node gets it, how it is sent, and what a failure means.

`routing` chooses the address, `connection` sends and checks the response, `liveness` tells a slow node from a frozen
one, `hedging` asks another node when one is late, `failures` turns what went wrong into errors, and `retries` repeats
what may be repeated.
"""
