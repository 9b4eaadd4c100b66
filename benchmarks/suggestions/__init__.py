import os

# The encoder is fastest with one thread (suggestions/minilm.py). numpy reads this variable when it is imported.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
