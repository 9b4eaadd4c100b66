import utils.moved  # noqa: F401 it registers the released module paths
