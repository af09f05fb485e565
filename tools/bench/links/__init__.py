"""dynafs beside Garage and MinIO over emulated links.

The figures are medians. The limit that is printed beside them ignores packet loss.
"""
