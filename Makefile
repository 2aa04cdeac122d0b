# Every target creates the environment that it needs in .venv, which is reused until a lock file changes. The only
# external requirements are the Python in .python-version or a newer one, and its packages. uv is used if it is installed.

SHELL := /bin/sh
.SHELLFLAGS := -eu -c
.DEFAULT_GOAL := help

VENV := .venv
BIN := $(VENV)/bin
PYTHON_MIN := $(shell cat .python-version)
INTERPRETER := $(VENV)/.python$(PYTHON_MIN)
IS_NEW_ENOUGH := -c 'import sys; sys.exit(sys.version_info < tuple(map(int, "$(PYTHON_MIN)".split("."))))' 2>/dev/null
FIND_PYTHON := for name in python$(PYTHON_MIN) python3 python3.15; do \
	if "$$name" $(IS_NEW_ENOUGH); then echo "$$name"; exit; fi; done
PYTHON ?= $(shell $(FIND_PYTHON))
UV ?= $(shell uv --version >/dev/null 2>&1 && echo uv)

# Make uv trust the system's certificates, as pip can be configured to. UV_NATIVE_TLS is the name in older uv versions.
export UV_SYSTEM_CERTS := true
export UV_NATIVE_TLS := true

# Extra arguments: make run ARGS="--port 9001", make test ARGS="-k listing"
ARGS ?=

# tests/groups runs the tests. JOBS is the number of processes (0 for a debugger), and SEED reproduces a run with random
# examples. `make test-full` takes GROUPS, or selects the groups for the changes SINCE a commit. It omits those that have
# passed on this commit, unless AGAIN is set. BACKENDS selects backends and engines for `make test-backends`.
RUN_GROUPS = exec $(BIN)/python -m tests.groups $(if $(JOBS),--jobs $(JOBS)) $(if $(SEED),--seed $(SEED))

.PHONY: help
help: ## List the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 22

# A configuration file decides for itself which ports are open.
.PHONY: run
run: $(BIN)/bleepstore ## Start the server on 127.0.0.1:9000 and its console on :9001, with its data in ./data
	@exec $(BIN)/bleepstore serve $(if $(findstring --config,$(ARGS))$(BLEEPSTORE_CONFIG),,--dev) $(ARGS)

.PHONY: cluster
cluster: $(BIN)/bleepstore ## Start three nodes on 127.0.0.1:9000, 9010 and 9020 with their data in ./data/cluster; try ARGS="--tiered --zones"
	@[ ! -d .tools/rqlite ] && rqlited -version 2>&1 | grep -q -e -bleepstore || PYTHON="$(PYTHON)" sh tests/install-components.sh rqlite
	@PATH="$$PWD/.tools/rqlite/bin:$$PATH" exec $(BIN)/python -m bleepstore.cli.local_cluster $(ARGS)

.PHONY: test
test: $(VENV)/.test ## Run the tests that need nothing but Python
	@$(if $(GROUPS)$(SINCE),echo "$(if $(GROUPS),GROUPS,SINCE) belongs to make test-full." >&2; exit 1)
	@$(RUN_GROUPS) quick -- $(ARGS)

.PHONY: test-full
test-full: $(VENV)/.dev ## Run all tests with every engine, backend and client, or some: GROUPS="clients helm", SINCE=main
	@PYTHON="$(PYTHON)" sh tests/install-components.sh || echo "Tests that need what was not installed will fail."
	@export BLEEPSTORE_REQUIRE_COMPONENTS="$${BLEEPSTORE_REQUIRE_COMPONENTS:-1}"; \
	$(RUN_GROUPS) $(if $(AGAIN)$(SEED),,--resume) $(if $(SINCE),--since '$(SINCE)') $(GROUPS) -- $(ARGS)

.PHONY: test-endpoint
test-endpoint: $(VENV)/.test ## Run the S3 tests against the server at BLEEPSTORE_ENDPOINT
	@if [ -z "$${BLEEPSTORE_ENDPOINT:-}" ]; then echo "Set BLEEPSTORE_ENDPOINT and the keys: see tests/README.md." >&2; exit 1; fi
	@$(RUN_GROUPS) endpoint -- $(ARGS)

.PHONY: test-long-way
test-long-way: $(VENV)/.dev ## Run the S3 tests without the fast path (server.short_way off)
	@$(RUN_GROUPS) long-way -- $(ARGS)

.PHONY: test-backends
test-backends: $(VENV)/.dev ## Run the S3 tests on every storage backend, or on some: BACKENDS="aws metadata-redis"
	@$(RUN_GROUPS) $(if $(BACKENDS),$(BACKENDS:%=on-%),backends) -- $(ARGS)

.PHONY: test-image
test-image: $(VENV)/.dev ## Build and test the container image, using the container engine at DOCKER_HOST
	@$(RUN_GROUPS) image -- $(ARGS)

.PHONY: test-nightly
test-nightly: $(VENV)/.dev ## Run the tests that take hours, and property tests with more examples
	@$(RUN_GROUPS) nightly -- $(ARGS)

.PHONY: bench-limits
bench-limits: $(VENV)/.dev ## Check every limit on time, rate, memory and size (needs an idle machine)
	@$(RUN_GROUPS) limits -- $(ARGS)

.PHONY: check
check: $(VENV)/.dev ## Run the linter, the format check and the type checker
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(BIN)/mypy

.PHONY: format
format: $(VENV)/.dev ## Format the code
	@$(BIN)/ruff check --fix .
	@$(BIN)/ruff format .

.PHONY: bench
bench: $(VENV)/.dev ## Benchmark the server with a few object sizes and operations
	@exec $(BIN)/python -m loadtests.bench $(ARGS)

.PHONY: compare
compare: $(VENV)/.dev ## Benchmark the server against MinIO (MINIO_BIN) on one disk, four disks and four nodes (as root)
	@exec $(BIN)/python -m loadtests.compare $(ARGS)

.PHONY: compare-operations
compare-operations: $(VENV)/.dev ## Time every operation against MinIO (MINIO_BIN) on one disk, four disks and four nodes (as root)
	@exec $(BIN)/python -m loadtests.operations $(ARGS)

.PHONY: compare-applications
compare-applications: $(VENV)/.dev ## Benchmark whole jobs of six applications against MinIO (as root, after make test-deps)
	@exec $(BIN)/python -m loadtests.applications $(ARGS)

.PHONY: compare-cluster
compare-cluster: $(VENV)/.dev ## Benchmark three nodes against three Garage nodes: GARAGE_BIN
	@exec $(BIN)/python -m loadtests.clusters.cluster $(ARGS)

.PHONY: compare-idle
compare-idle: $(VENV)/.dev ## Measure the first start and the cost of an idle store, beside MinIO: MINIO_BIN
	@exec $(BIN)/python -m loadtests.idle $(ARGS)

.PHONY: compare-events
compare-events: $(VENV)/.dev ## Measure the cost and the delay of a webhook, beside MinIO: MINIO_BIN
	@exec $(BIN)/python -m loadtests.features.events $(ARGS)

.PHONY: growth
growth: $(VENV)/.dev ## Measure how cost grows with keys, buckets, users and clients
	@exec $(BIN)/python -m loadtests.growth $(ARGS)

.PHONY: soak
soak: $(VENV)/.dev ## Run a two-hour load test and monitor the server's memory
	@exec $(BIN)/python -m loadtests.soak $(ARGS)

.PHONY: locust
locust: $(VENV)/.dev ## Load-test a running server from Locust's web UI on 127.0.0.1:8089
	@exec $(BIN)/locust -f loadtests/locustfile.py --host http://127.0.0.1:9000 --web-host 127.0.0.1 --class-picker $(ARGS)

.PHONY: docs
docs: $(VENV)/.docs ## Regenerate the reference of commands and settings, and build the manual as a site in build/site
	@PYTHONPATH=app exec $(BIN)/python -m docs.site $(ARGS)

.PHONY: chart
chart: $(VENV)/.dev ## Regenerate the Helm chart's README table, schema, dashboard and load tests
	@exec $(BIN)/python -m helm.generate $(ARGS)

.PHONY: test-deps
test-deps: ## Install the programs that make test-full needs (Debian; as root)
	@PYTHON="$(PYTHON)" sh tests/install-components.sh

.PHONY: version
version: ## Copy the version in app/bleepstore/version.py into the chart, the schemas and the manual
	@number=$$(sed -n 's/^__version__ = "\([0-9]*\.[0-9]*\.[0-9]*\)"$$/\1/p' app/bleepstore/version.py); \
	if [ -z "$$number" ]; then echo "The version in app/bleepstore/version.py must have the form 1.2.3." >&2; exit 1; fi; \
	sed -E -i 's/((version|appVersion): "?|bleepstore[-:])[0-9]+\.[0-9]+\.[0-9]+/\1'"$$number/g" \
		helm/bleepstore/Chart.yaml helm/bleepstore/README.md docs/start/install.md docs/start/kubernetes.md schemas/*.openapi.yaml

UPGRADE ?= --upgrade
COMPILE = uv pip compile --quiet --universal --python-version $(PYTHON_MIN) --generate-hashes --no-emit-index-url \
	--custom-compile-command "make lock" pyproject.toml

.PHONY: lock
lock: ## Upgrade the dependencies and regenerate the lock files; with UPGRADE= the pinned versions stay
	@$(COMPILE) $(UPGRADE) --output-file requirements/base.lock
	@$(COMPILE) $(UPGRADE) --constraint requirements/base.lock --extra dev --output-file requirements/dev.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra test --output-file requirements/test.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra docs --output-file requirements/docs.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra dist --output-file requirements/dist.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra standard --output-file requirements/run.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra all --output-file requirements/slim.lock
	@$(COMPILE) --constraint requirements/dev.lock --extra all --extra standard --output-file requirements/image.lock

# Helm and Go may also come from `make test-deps`. CONTRIBUTING.md describes PARTS, IMAGE and DOCKER.
.PHONY: dist
dist: $(VENV)/.dist ## Build a release from a clean checkout into dist/, or some parts: PARTS="wheel platform-wheel"
	@PATH="$$PATH:$$PWD/.tools/helm4/bin:$$PWD/.tools/go/bin" exec $(BIN)/python -m release \
		$(if $(IMAGE),--image '$(IMAGE)') $(if $(DOCKER),--docker '$(DOCKER)') $(PARTS)

.PHONY: sbom
sbom: $(VENV)/.run ## Write sbom.json, the bill of materials (CycloneDX) of the image's Python packages
	@$(BIN)/python -m release.sbom requirements/image.lock > sbom.json

.PHONY: sbom-slim
sbom-slim: $(VENV)/.run ## Write sbom.json for the image's target slim
	@$(BIN)/python -m release.sbom requirements/slim.lock > sbom.json

.PHONY: sbom-cluster
sbom-cluster: $(VENV)/.run ## Write sbom.json for the image's target cluster, with rqlited's Go modules (needs Go)
	@$(BIN)/python -m release.sbom requirements/image.lock rqlite > sbom.json

.PHONY: clean
clean: ## Remove the environment, caches and build output, but keep ./data
	@rm -rf $(VENV) .venv-test .pytest_cache .mypy_cache .ruff_cache .hypothesis .test-passes build dist tests/clients/tools/node_modules
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +

# -- The environment ---------------------------------------------------------------------------------------------------

# An environment whose Python is too old is replaced.
$(INTERPRETER):
	@if [ -z "$(PYTHON)" ]; then echo "Python $(PYTHON_MIN) or newer is needed: make $(MAKECMDGOALS) PYTHON=/path/to/python3" >&2; exit 1; fi
	@if [ -f $(VENV)/pyvenv.cfg ] && ! $(BIN)/python $(IS_NEW_ENOUGH); then rm -rf $(VENV); fi
	@if [ -x $(BIN)/python ]; then :; \
	elif [ -n "$(UV)" ]; then $(UV) venv --quiet --allow-existing --seed --python "$(PYTHON)" $(VENV); else "$(PYTHON)" -m venv $(VENV); fi
	@touch $@

$(VENV)/.run: requirements/base.lock $(INTERPRETER)
	@echo "Installing what the server needs …"
	$(call install,requirements/base.lock)
	@touch $@

$(VENV)/.standard: requirements/run.lock $(INTERPRETER)
	@echo "Installing the server and its usual extras. With MINIMAL=1, make leaves the extras out …"
	$(call install,requirements/run.lock)
	@touch $(VENV)/.run $@

# The bleepstore command, as an editable install of this checkout. Add extras with `.venv/bin/pip install -e '.[gcp]'`.
$(BIN)/bleepstore: pyproject.toml app/bleepstore/version.py $(INTERPRETER) | $(VENV)/$(if $(MINIMAL),.run,.standard)
	@if [ -n "$(UV)" ]; then $(UV) pip install --quiet --python $(BIN)/python --no-deps --editable .; \
	else $(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --editable .; fi
	@touch $@

# All lock files agree on versions, so each set of packages also marks the sets that it includes as installed.
$(VENV)/.test: requirements/test.lock $(INTERPRETER)
	@echo "Installing what make test needs …"
	$(call install,requirements/test.lock)
	@touch $(VENV)/.run $@

$(VENV)/.docs: requirements/docs.lock $(INTERPRETER)
	@echo "Installing what make docs needs …"
	$(call install,requirements/docs.lock)
	@touch $(VENV)/.run $@

$(VENV)/.dist: requirements/dist.lock $(INTERPRETER)
	@echo "Installing what make dist needs …"
	$(call install,requirements/dist.lock)
	@touch $(VENV)/.run $(VENV)/.docs $@

$(VENV)/.dev: requirements/dev.lock $(INTERPRETER)
	@echo "Installing what development needs …"
	$(call install,requirements/dev.lock)
	@touch $(VENV)/.run $(VENV)/.standard $(VENV)/.test $(VENV)/.docs $(VENV)/.dist $@

# The installers are not quiet, so that a first run shows its progress.
define install
@if [ -n "$(UV)" ]; then \
	$(UV) pip install --python $(BIN)/python --require-hashes -r $(1); \
else \
	$(BIN)/python -m pip install --disable-pip-version-check --no-deps --require-hashes -r $(1); \
fi
endef
