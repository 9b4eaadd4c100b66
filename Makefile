# `make help` lists the targets. Each installs what it needs, and requires only Python 3, make and a package registry.
include setup.mk
.DEFAULT_GOAL := help

##@ Set up and run

up: setup ## Starts the bookstore on http://localhost:8080 and stops it on Ctrl-C
	@$(PYTHON) -m bookstore up

dev: setup ## Like 'make up', and restarts a service when you save its source
	@$(PYTHON) -m bookstore dev

# Each election method has its own decision log, so this bookstore needs its own data.
up-bully: setup ## Starts a second bookstore on free ports, whose executors elect their leader by Bully
	@EXECUTOR_ELECTION=bully $(PYTHON) -m bookstore --data-dir .data-bully up --free-ports

down: setup ## Stops the running bookstore
	@$(PYTHON) -m bookstore down

reset: setup ## Stops the bookstore and deletes its data
	@$(PYTHON) -m bookstore reset

status: setup ## Shows every process, its health and its memory
	@$(PYTHON) -m bookstore status

setup: utils/pb/order_pb2.pyi ## Installs Python packages and PostgreSQL into .venv, and generates the type stubs of utils/pb

# `make help` shows these targets first, and each other target under the `##@` heading above it.
MAIN_TARGETS := up status down test check chaos bench docs
help: ## Shows what each target does
	@awk -F ':.*## ' -v main="$(MAIN_TARGETS)" ' \
		BEGIN { count = split(main, names, " "); for (i = 1; i <= count; i++) first[names[i]] = "" } \
		/^##@ / { rest = rest "\n" substr($$0, 5) "\n" } \
		/^[a-z0-9-]+:.*## / { line = sprintf("  make %-17s %s\n", $$1, $$2); if ($$1 in first) first[$$1] = line; else rest = rest line } \
		END { print "Start here"; for (i = 1; i <= count; i++) printf "%s", first[names[i]]; printf "%s", rest }' $(MAKEFILE_LIST)

##@ Test

# A worker runs one file at a time. Most tests wait for processes, so there may be more workers than cores.
PYTEST_OPTIONS := -p no:schemathesis --dist loadgroup --no-loadscope-reorder
PYTEST := $(PYTHON) -m pytest $(PYTEST_OPTIONS)
FIRST_TESTS := tests/promises tests/unit
OTHER_TESTS := $(addprefix --ignore=,$(FIRST_TESTS)) tests
TEST_WORKERS := 2
# CI runs `make test` in a second environment, which has the newest Python.
TEST_VENV := $(VENV)

test: setup ## Tests the README's guarantees on a running bookstore with simulated payments, and runs the unit tests
	@echo "Testing the README's guarantees on a separate bookstore, and running the unit tests..."
	@$(TEST_VENV)/bin/python -m pytest $(PYTEST_OPTIONS) -n $(TEST_WORKERS) $(FIRST_TESTS)
	@echo "All tests passed, except for any that are listed as skipped. CI also runs 'make test-integration'."

test-fast: setup ## Runs the tests that start no whole bookstore, for daily work
	@$(PYTHON) -m pytest -n 2 -m "not system and not slow" --ignore=tests/browser tests

test-integration: setup ## Tests services together, the page in a browser, and faults, as CI does
	@$(PYTEST) -n 3 -m "not slow and not not_in_ci" $(OTHER_TESTS)

test-all: setup ## Runs every test that 'make test' leaves out, with containers: over an hour, or in the parts below
	@echo "Testing services together, the page, faults and containers; the first images take minutes to build..."
	@$(PYTEST) -n 3 $(OTHER_TESTS)

# These parts add up to `test-all`. Run them one after the other, because some bind the same ports.
test-all-services: setup ## Part of test-all: services together, and stored formats
	@$(PYTEST) -n 3 tests/integration

test-all-e2e: setup ## Part of test-all: whole bookstores through the API and the commands, their secrets and their telemetry
	@$(PYTEST) -n 3 tests/e2e

test-all-browser: setup ## Part of test-all: the storefront, the back office and the lab in a browser
	@$(PYTEST) -n 3 tests/browser

test-all-faults: setup ## Part of test-all: chaos, linearizability, simulation and mutation testing
	@$(PYTEST) -n 3 tests/faults --ignore=tests/faults/model

test-all-model: setup ## Part of test-all: model checking, with the long scenarios
	@$(PYTEST) -n 3 tests/faults/model

test-all-deploy: setup ## Part of test-all: images, HTTPS, Swarm and Kubernetes
	@$(PYTEST) -n 3 tests/deploy --ignore=tests/deploy/compose --ignore=tests/deploy/compose_variants

test-all-compose: setup ## Part of test-all: the default Compose project, with its faults
	@$(PYTEST) -n 3 tests/deploy/compose

test-all-variants: setup ## Part of test-all: Compose with the other elections, a slow model, and a restored shop
	@$(PYTEST) -n 3 tests/deploy/compose_variants

##@ Check and generate code

check: setup ## Checks style, types, import rules, dependencies, generated code and the manual's links
	@$(VENV)/bin/ruff format --check .
	@$(VENV)/bin/ruff check .
	@$(MAKE) --no-print-directory -j 2 check-types check-interfaces

# The check for macOS also finds calls that only Linux has. It skips only the Linux branches, which are in one file.
check-types: setup
	@$(VENV)/bin/mypy --platform darwin --cache-dir .mypy_cache/darwin
	@$(VENV)/bin/mypy --platform linux --cache-dir .mypy_cache/linux utils/runtime/portability.py

check-interfaces: setup
	@$(VENV)/bin/lint-imports
	@$(VENV)/bin/lint-imports tests/import_rules.toml
	@$(VENV)/bin/deptry .
	@$(PYTHON) -m utils.pb.generate --check
	@$(PYTHON) -m docs.builder --check

format: setup ## Formats the code
	@$(VENV)/bin/ruff format .
	@$(VENV)/bin/ruff check --fix .

sbom: setup ## Lists the locked Python packages and the images' Debian and conda packages in build/sbom.json (CycloneDX)
	@mkdir -p build
	@$(EXPORT_LOCK) --format cyclonedx1.5 --no-default-groups --group torch --no-emit-package py-rattler --output-file build/sbom.json >/dev/null
	@$(PYTHON) -m deploy.sbom build/sbom.json

audit: setup ## Queries osv.dev for known vulnerabilities of the locked packages
	@echo "This checks only Python packages: not Caddy, PostgreSQL or the Debian packages of the images (docs/operate/security.md)."
	@"$(UV)" audit --frozen $(if $(OSV_URL),--service-url $(OSV_URL)); status=$$?; if [ $$status = 2 ]; then \
		echo "Vulnerabilities were not checked: osv.dev is unreachable."; else exit $$status; fi

proto: setup ## Generates the code of utils/pb/*.proto
	@$(PYTHON) -m utils.pb.generate

golden: setup ## Writes the golden files of new formats (docs/reference/formats.md)
	@$(PYTHON) -m tests.integration.formats

messages: setup ## Adds new texts for customers to the translation catalogues (docs/develop/recipes.md)
	@$(PYTHON) -m utils.i18n.extract

##@ Document

docs: setup ## Builds the manual as a website in build/docs, with the recordings that 'make site' has made
	@$(PYTHON) -m docs.builder

site: setup ## Records all experiments of the lab as a static site in build/site
	@$(PYTHON) -m docs.builder.lab_site build/site

animation: setup ## Draws the README's animation from the site's first experiment (RECORDING=file)
	@$(PYTHON) -m docs.builder.animation "$(or $(RECORDING),build/site/lab-queue-leader.html)" docs/images/lab.gif

screenshots: setup ## Takes the screenshots of the manual and the README in docs/images
	@$(PYTHON) -m docs.builder.screenshots docs/images

##@ Measure

# The Python on the PATH may be old, or built without optimisations, and both change the ratios. So comparisons run on
# conda-forge's optimised build of the newest supported version, in an environment of its own.
BENCH_INSTALLATION := build/newest-python
BENCH_VENV := build/newest-venv
BENCH_PYTHON := $(BENCH_VENV)/bin/python

bench-python: setup
	@$(PYTHON) -m tests.support.fetch_python $(NEWEST_PYTHON) $(BENCH_INSTALLATION)
	@PATH="$(CURDIR)/$(BENCH_INSTALLATION)/bin:$$PATH" $(MAKE) --no-print-directory bench-packages \
		OLDEST_PYTHON=$(NEWEST_PYTHON) VENV=$(BENCH_VENV)
	@$(BENCH_PYTHON) -c 'import sys; print(f"Measuring on Python {sys.version}, in {sys.base_prefix}.")'

bench-packages: setup
	@$(call install_packages,--group rivals)

bench: bench-packages ## Measures how fast a bookstore takes orders and what they cost, beside DBOS and, if installed, Temporal
	@$(PYTHON) -m benchmarks.checkout

bench-ratios: bench-python ## Measures only orders/s and latency, against unreplicated and replicated DBOS (SECONDS=n, RUNS=n)
	@$(BENCH_PYTHON) -m benchmarks.comparison $(if $(SECONDS),--seconds $(SECONDS)) $(if $(RUNS),--runs $(RUNS))

bench-rush: bench-packages ## Lets 1,000 buyers order 100 copies, and then overloads the shop and DBOS (SHOPS="ours polling commit ...", PLOT=file.svg)
	@$(PYTHON) -m benchmarks.rush
	@$(PYTHON) -m benchmarks.overload $(SHOPS) $(if $(PLOT),--plot $(PLOT))

bench-against: bench-python ## Compares the speed of other commits and this checkout, each with the previous one (COMMIT="id ...", ROUNDS=n)
	@$(BENCH_PYTHON) -m benchmarks.against $(or $(COMMIT),HEAD) $(if $(ROUNDS),--rounds $(ROUNDS))

bench-instructions: setup ## Counts the instructions per order with Valgrind, which shows small gains (ONLY="orchestrator clusters idle")
	@$(PYTHON) -m benchmarks.instructions $(ONLY)

bench-catalogue: setup ## Compares shops of 2,000, 20,000 and 200,000 books with the sample shop (BOOKS="n ...")
	@$(PYTHON) -m benchmarks.catalogue $(if $(BOOKS),--books $(BOOKS))

bench-pages: setup ## Loads the storefront on a slow connection, with 200,000 books and with the sample books (BOOKS=n)
	@$(PYTHON) -m benchmarks.pages $(if $(BOOKS),--books $(BOOKS))

bench-features: setup ## Times every command, route, page and form in a small and a large shop (ONLY=pattern, BOOKS=n, ROUNDS=n)
	@$(PYTHON) -m benchmarks.features $(if $(ONLY),--only '$(value ONLY)') $(if $(BOOKS),--books $(BOOKS)) $(if $(ROUNDS),--rounds $(ROUNDS))

bench-orders: setup ## Compares lists of orders and a month's report in a small shop and in one with 200,000 orders
	@$(PYTHON) -m benchmarks.order_lists

bench-growth: setup ## Shows the load of each process when a bookstore is saturated, also with more orchestrators
	@$(PYTHON) -m benchmarks.growth $(if $(SECONDS),--seconds $(SECONDS)) $(if $(CELLS),--cells $(CELLS)) $(if $(CLIENTS),--clients $(CLIENTS))

bench-memory: setup ## Fills a queue node to its limits, and shows its peak memory and longest pauses (ITEMS=n)
	@$(PYTHON) -m benchmarks.memory $(if $(ITEMS),--items $(ITEMS))

bench-links: setup ## Moves snapshots, imports and backups over slow links, and checks their limits (RATES="Mbit/s ...", ONLY=names, COMMIT=id)
	@$(PYTHON) -m benchmarks.links $(ONLY) $(if $(RATES),--rates $(RATES)) $(if $(COMMIT),--commit $(COMMIT))

bench-telemetry: setup ## Shows what it costs to trace 1 % of the orders, or all, and to log them (SECONDS=n, ROUNDS=n)
	@$(PYTHON) -m benchmarks.telemetry $(if $(SECONDS),--seconds $(SECONDS)) $(if $(ROUNDS),--rounds $(ROUNDS))

bench-fraud: setup ## Prints precision and recall of fraud detection on a labelled set (SEED=n)
	@$(PYTHON) -m benchmarks.fraud $(if $(SEED),--seed $(SEED))

bench-failover: setup ## Times failovers on calm, pausing and starved machines, and checks their goals (ONLY=rows, VERSIONS="id ... .", LEADERS, FAULTS, ENGINE, RUNS=n)
	@$(PYTHON) -m benchmarks.failover $(ONLY) $(if $(VERSIONS),--versions $(VERSIONS)) $(if $(LEADERS),--leaders $(LEADERS)) \
		$(if $(FAULTS),--faults $(FAULTS)) $(if $(ENGINE),--engine $(ENGINE)) $(if $(RUNS),--repetitions $(RUNS))

bench-starvation: setup ## Finds the smallest share of a core on which a shop sells, also for other commits (COMMIT="id ...", SHARES="% ...")
	@$(PYTHON) -m benchmarks.starvation $(COMMIT) $(if $(SHARES),--shares $(SHARES))

bench-raft: setup ## Compares commits/s of utils/raft, pysyncobj and etcd; FAILOVERS=n adds elections (SECONDS=n, RIVALS=pysyncobj,etcd)
	@GRPC_VERBOSITY=ERROR $(PYTHON) -m benchmarks.raft $(if $(SECONDS),--seconds $(SECONDS)) $(if $(FAILOVERS),--failovers $(FAILOVERS)) $(if $(RIVALS),--rivals $(RIVALS))

bench-suggest: setup ## Measures the search, or with CATALOGUE=file the suggestions (SEED=n), also for real readers (BASKETS=file WORKS=file)
ifeq ($(CATALOGUE)$(BASKETS),)
	@$(PYTHON) -m benchmarks.suggestions
else
	@$(PYTHON) -m benchmarks.suggestions.hit_rates $(if $(CATALOGUE),"$(CATALOGUE)") $(if $(BASKETS),"$(BASKETS)") $(if $(WORKS),--works "$(WORKS)") $(if $(SEED),--seed "$(SEED)")
endif

##@ Inject faults and check the protocols

chaos: setup ## Injects faults into a separate bookstore under load, and checks every promise (CYCLES=n, SEED=n, LIVE=1)
	@$(PYTHON) -m tests.faults.chaos $(if $(LIVE),--live) $(if $(CYCLES),--cycles $(CYCLES)) $(if $(SEED),--seed $(SEED))

chaos-outages: setup ## Takes each dependency down for five minutes under load, and checks that the shop heals (OUTAGE_S=n, ONLY=names, SEED=n, LIVE=1)
	@$(PYTHON) -m tests.faults.chaos $(if $(LIVE),--live) --outages $(ONLY) $(if $(OUTAGE_S),--outage-s $(OUTAGE_S)) $(if $(SEED),--seed $(SEED))

chaos-compose: setup ## Runs 'make chaos' in containers, and also breaks their networks and disks (CYCLES=n, SEED=n)
	@$(PYTHON) -m tests.faults.chaos --containers $(if $(CYCLES),--cycles $(CYCLES)) $(if $(SEED),--seed $(SEED))

chaos-machines: setup ## Upgrades a live shop on Kubernetes in Docker, and kills each machine: about half an hour after the builds (SEED=n, UPGRADE_ONLY=1)
	@$(PYTHON) -m tests.faults.machines $(if $(SEED),--seed $(SEED)) $(if $(UPGRADE_ONLY),--upgrade-only)

soak: setup ## Runs Compose at full speed for 20 minutes, half of them without PostgreSQL, and checks memory and elections (MINUTES=n)
	@$(PYTHON) -m tests.faults.soak $(if $(MINUTES),--minutes $(MINUTES))

last-copy: setup ## Lets 50 buyers order the last copy of a book, 100 times (ROUNDS=n)
	@LAST_COPY_ROUNDS=$(or $(ROUNDS),100) $(PYTHON) -m pytest tests/promises -k last_copy

SIM_BASE = $(if $(SEED),--seed $(SEED)) $(if $(NEW_BASE),--new-base)

sim: setup ## Simulates the whole system and Raft under faults, and runs Raft's mutation tests (SEEDS=n, SEED=first or NEW_BASE=1; RANGE=0-4999 runs only these seeds of Raft)
ifdef RANGE
	@$(PYTHON) -m tests.faults.simulation --range $(RANGE) $(SIM_BASE) $(if $(SEEDS),--seeds $(SEEDS))
else
	@$(PYTHON) -m tests.faults.system --table --seeds $(or $(SEEDS),58) $(SIM_BASE); system=$$?; \
	$(PYTHON) -m tests.faults.simulation --seeds $(or $(SEEDS),20000) $(SIM_BASE) && exit $$system
endif

linearizability: setup ## Kills, pauses and partitions nodes, and checks that the responses are linearizable (ROUNDS=n, SEED=n)
	@$(PYTHON) -m tests.faults.linearizability $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SEED),--seed $(SEED))

mutants: setup ## Runs mutation testing on the order flow, and then plants a bug for one order in every function
	@$(PYTHON) -m tests.faults.mutants
	@$(PYTHON) -m tests.faults.sweep
	@$(PYTHON) -m tests.faults.sweep_checkout

model: setup ## Explores every interleaving of two-phase commit, in a model and in the real code
	@$(PYTHON) -m tests.faults.model

##@ Teach

mark: setup ## Marks a student's assignment (ASSIGNMENT=vector_clocks, raft_rules, participant or raft_node; FILE=path, STAGE=name, JSON=1)
	@$(PYTHON) -m assignments.marking $(ASSIGNMENT) $(if $(FILE),"$(FILE)") $(if $(STAGE),--stage $(STAGE)) $(if $(JSON),--json)

handout: setup ## Builds the students' folder in build/handout: the tasks, the marker and the player, without answers
	@rm -rf build/handout
	@$(PYTHON) -m assignments.marking.handout build/handout

grades: setup ## Marks a folder of submissions into a CSV file (ASSIGNMENT=name FOLDER=path; CSV=file)
	@$(PYTHON) -m assignments.marking.grades $(ASSIGNMENT) $(if $(FOLDER),"$(FOLDER)") $(if $(CSV),--csv "$(CSV)")

# No target in this file is the name of a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(firstword $(MAKEFILE_LIST)))
