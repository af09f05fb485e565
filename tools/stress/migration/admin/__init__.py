"""`tools/dev stress minio --admin`: runs the same scripts of `mc admin` and minio-py against MinIO and dynafs.

A script (`script`) is fixed (`scripts/`) or drawn from a seed (`drawn`). Each store runs it alone (`player`), and what
the clients have seen is reduced to the parts that a script can rely on (`outputs`). The two transcripts must be equal,
except at the lines that name an intended difference (`differences`). `trial` starts the stores, and may let MinIO alone
run the first half, which dynafs then imports. Nothing here uses the code of dynafs or a model of MinIO.
"""
