import os

# Limit OpenBLAS's threads before numpy is imported. On a busy machine, one thread per core is ten times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
