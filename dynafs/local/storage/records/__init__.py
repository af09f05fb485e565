"""The data that a node stores only in its index, and not in segment files.

Records and promises (`storage.record_table`), `hints` and `facts` are written by one commit lane (`lane`), so that one
sync serves them all, and they become durable in the order in which they were put. `queries` reads many records at once.
"""
