from utils import moved  # noqa: F401 it registers the released module paths, such as utils.pb.convert
