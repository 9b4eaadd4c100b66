# The rules behind `make setup`, which installs the locked packages into .venv and repairs a broken environment.

# The lock has wheels for these versions and those between them. CI tests both.
OLDEST_PYTHON := 3.11
NEWEST_PYTHON := 3.15

# Without precompiled bytecode, each of dozens of processes would compile the packages that it imports.
export UV_COMPILE_BYTECODE := 1
# The user may have set these variables for other programs.
export UV_PROJECT_ENVIRONMENT = $(VENV)
unexport $(filter-out PYTHON,$(filter PYTHON%,$(.VARIABLES)))
VENV := .venv
PYTHON := $(VENV)/bin/python
# If uv is not installed, it is installed into a separate virtual environment.
UV_VENV := .venv-uv
UV := $(shell command -v uv 2>/dev/null || echo $(UV_VENV)/bin/uv)
# uv takes the lock for outdated if the user has a mirror or a cut-off date, so it reads the lock without their settings.
EXPORT_LOCK = env -i PATH="$$PATH" HOME="$$HOME" "$(UV)" export --quiet --locked --no-config --no-cache --offline --python $(PYTHON)
# The lock has fixed every version and hash, so `exclude-newer` has nothing to choose. An older uv accepts only a date.
# The shell asks uv, because make expands a recipe before its first line has installed uv.
NO_CUT_OFF = $$("$(UV)" pip sync --exclude-newer false --offline --help >/dev/null 2>&1 && echo false || echo 2999-01-01)

# uv takes half a package for an installed one. So this file exists from the start of an installation until its success,
# and is locked while the installation runs.
UNFINISHED = $(VENV)/.unfinished
LOCK_STDIN = $(PYTHON) -I -S -c 'import fcntl; fcntl.flock(0, fcntl.LOCK_EX)'
# This waits for another terminal's installation. One that ended during its downloads has changed no package.
PACKAGES_ARE_WHOLE = { $(LOCK_STDIN) <$(UNFINISHED); \
	[ ! -e $(UNFINISHED) ] || [ $(UNFINISHED) -nt $(VENV)/lib/python*/site-packages ]; } 2>/dev/null

# Installs the locked packages, with the groups in $(1). The `pip` interface downloads from the user's mirror, and not
# from the lock's addresses. If pip had to install uv, pip's mirror is passed on.
define install_packages
$(EXPORT_LOCK) $(1) >$(VENV)/requirements.txt || { echo "If you have changed pyproject.toml, run 'uv lock --no-config'."; exit 1; }
mirror=$${UV_INDEX_URL:-$${PIP_INDEX_URL:-$$($(UV_VENV)/bin/python -m pip config get global.index-url 2>/dev/null)}}; \
	if [ -n "$$mirror" ] && [ "$(UV)" = $(UV_VENV)/bin/uv ]; then export UV_INDEX_URL="$$mirror"; fi; \
	exec 9>$(UNFINISHED); $(LOCK_STDIN) <&9 2>/dev/null; \
	"$(UV)" pip sync --quiet --require-hashes --exclude-newer $(NO_CUT_OFF) --python $(PYTHON) $(VENV)/requirements.txt \
	&& rm -f $(UNFINISHED)
endef

# This program prints the path of the Python that runs it, and fails if the lock has no wheels for that Python.
IF_SUPPORTED = import sys; \
	oldest, newest = (tuple(map(int, version.split("."))) for version in ("$(OLDEST_PYTHON)", "$(NEWEST_PYTHON)")); \
	assert oldest <= sys.version_info[:2] <= newest and sys.implementation.name == "cpython" and "t" not in sys.abiflags; \
	print(sys.executable)
SUPPORTED = cpython>=$(OLDEST_PYTHON),<=$(NEWEST_PYTHON).999
NO_PYTHON = { echo "Install Python $(OLDEST_PYTHON) to $(NEWEST_PYTHON), on Debian and Ubuntu with python3-venv, and run make again." >&2; exit 1; }
NO_UV = { echo "pip could not install uv. It needs PyPI or a mirror, and cannot use a SOCKS proxy. You can also install uv yourself." >&2; exit 1; }

# After an upgrade of the system's Python, the environment's Python is gone, or looks for packages in another folder.
# An environment that is not relocatable would break when the clone moves.
VENV_WORKS := $(shell grep -qs '^relocatable = true' $(VENV)/pyvenv.cfg && $(PACKAGES_ARE_WHOLE) \
	&& $(PYTHON) -I -c '$(IF_SUPPORTED); import os, site; os.stat(site.getsitepackages()[0])' >/dev/null 2>&1 && echo yes)
ifndef VENV_WORKS
.PHONY: $(VENV)/.complete
endif

# One stub stands for all. Only `make proto` writes the committed modules, so that `make check` notices stale ones.
utils/pb/order_pb2.pyi: $(VENV)/.complete utils/pb/generate.py $(wildcard utils/pb/*.proto)
	@rm -f utils/pb/*.pyi
	@$(PYTHON) -m utils.pb.generate --stubs

$(VENV)/.complete: pyproject.toml uv.lock
	@rm -f $@
# An upgrade of Python breaks pip, and an interrupted pip leaves half of uv.
	@if [ -f $(UV_VENV)/pyvenv.cfg ] && ! { $(UV_VENV)/bin/python -m pip --version && $(UV_VENV)/bin/uv --version | grep uv; } >/dev/null 2>&1; \
		then rm -rf $(UV_VENV); fi
	@test -x "$(UV)" || { echo "Installing uv..."; python3 -m venv $(UV_VENV) || $(NO_PYTHON); \
		$(UV_VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes --requirement docker/uv.txt || $(NO_UV); }
	@echo "Installing packages (under a minute the first time)..."
ifndef VENV_WORKS
# The downloaded PostgreSQL stays. If python3 is not supported, uv finds or downloads another version.
	@rm -rf $(addprefix $(VENV)/,pyvenv.cfg bin lib lib64)
	@python=$$(python3 -c '$(IF_SUPPORTED)' 2>/dev/null || echo '$(SUPPORTED)'); \
		"$(UV)" venv --quiet --relocatable --allow-existing --python "$$python" $(VENV) || $(NO_PYTHON)
endif
	@$(call install_packages)
	@echo "Installing PostgreSQL..."
	@$(PYTHON) -m bookstore.launcher.postgres_programs --quick >/dev/null || echo "'make up' tries again. A new demonstration also runs without it."
	@touch $@
