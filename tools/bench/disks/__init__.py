"""dynafs beside MinIO and Garage on emulated hard disks."""
