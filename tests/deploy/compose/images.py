"""`python -m tests.deploy.compose.images` builds the images ahead of the tests, which find them in the cache."""

from tests.support.compose import Compose, docker_is_there
from tests.support.environment import isolate


def project() -> Compose:
    """Returns the Compose project that this folder's tests share, without starting it."""
    return Compose("--profile", "chaos")


if __name__ == "__main__":
    # The build's arguments come from the environment, and must be those that the tests will have.
    isolate(also_allowed=())
    if docker_is_there():
        project().build()
    else:
        print("No Docker engine is available, so no images are built.")
