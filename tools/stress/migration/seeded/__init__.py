"""`tools/dev stress minio --random`: imports volumes that the real MinIO has written after a drawn history.

A seed draws a layout and a list of steps (`plan`), which MinIO runs (`source`). MinIO's answers about a copy of that
volume are recorded (`recording`). dynafs imports another copy, and must give the same answers before and after
`dynafs minio remove` (`trial`). Where MinIO's answers vary, any of them is right. Nothing here uses the import's code.

A seed fixes the steps, but not the ids, times and kills in them. To repeat a failure exactly, use its kept volume.
"""
