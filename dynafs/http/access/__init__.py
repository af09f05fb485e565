"""Which key has a request, and may it be served?

`origins` rejects requests that a foreign page made a browser send. `callers` finds the access key of a request, by a
token, a signed URL or the console's cookie (`session`). The gateway decides what that key may do, and a `permit`
has it decide again while a request lasts. `rate_limits` and `refusals` slow down what is sent too often, and `audit`
records changes and refusals. Listings wait for a `listing_slot`.
"""
