import os

# Must be set before numpy is imported. On a busy machine, one OpenBLAS thread per core is ten times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
