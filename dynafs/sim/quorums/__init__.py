"""Buckets with every R, W and consistency: consistency is not enough if requests fail that a quorum could serve.

`settings` lists what `dynafs mb` accepts, and `plan` draws random plans from that. The matrix in
`scenarios.quorum_matrix` takes all of them through each event, with the checker `served` and an operator who does only
what the status says (`next_steps`).
"""
