from tests.unit.back_office.conftest import executors, office

__all__ = ["executors", "office"]
