from tests.support.lab.fake_lab import lab, trace

__all__ = ["lab", "trace"]
