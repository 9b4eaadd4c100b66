.PHONY: mark
# The user may have set these variables for other programs.
unexport $(filter PYTHON%,$(.VARIABLES))

mark: .venv/.complete
	@.venv/bin/python -m assignments.marking $(ASSIGNMENT) $(if $(FILE),"$(FILE)") $(if $(JSON),--json) $(if $(STAGE),--stage $(STAGE))

.venv/.complete: requirements.txt
	@python3 -c 'import sys; sys.exit(0 if sys.version_info >= (3, 11) else "Python 3.11 or later is needed.")'
	@echo "Installing the marker into .venv..." >&2
	@python3 -m venv .venv
	@.venv/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes --requirement requirements.txt
	@touch $@
