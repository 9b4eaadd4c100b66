from tests.support.back_office.fixtures import executors, office

__all__ = ["executors", "office"]
