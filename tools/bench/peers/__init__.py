"""`tools/dev bench peers`: dynafs beside other stores. Other benchmarks use its clusters and loads too.

A case is one measurement: `request_cases`, `disk_cases`, `repair_cases`. It runs on the clusters of `stores` or on
`single_nodes`, and adds its figures to the `results`. A row compares one of those figures with the best peer or with an
aim (`rows`); `tables` and `chart` show the rows, and need nothing but saved results.
"""
