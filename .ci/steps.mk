# Further steps of .ci/run, and the order that they need. make runs all other steps side by side.
.PHONY: newest-python images

# One process runs `make test`, because each further worker would collect all its tests again.
TEST_WORKERS := 0
TEST_VENV := build/newest-venv

newest-python: setup
	$(PYTHON) -m tests.support.fetch_python $(NEWEST_PYTHON) build/newest-python
	PATH="$(CURDIR)/build/newest-python/bin:$$PATH" $(MAKE) --no-print-directory setup \
		OLDEST_PYTHON=$(NEWEST_PYTHON) VENV=$(TEST_VENV)
	$(TEST_VENV)/bin/python -m bookstore.launcher.postgres_programs >/dev/null

test: newest-python
# That set-up writes the type stubs again, so the steps that read or copy them wait for it.
check test-integration: $(if $(filter test,$(MAKECMDGOALS)),newest-python)

# The build leaves a core idle for minutes, which `make test` and `make check` use.
images: setup
	$(PYTHON) -m tests.deploy.compose.images

# A build changes the host's network, which would abort Chromium's requests.
test-integration: $(filter images,$(MAKECMDGOALS))
