"""The health status: from a `survey` of all nodes to a list of problems, one sentence and one next step."""
