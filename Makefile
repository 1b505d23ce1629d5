# `make help` lists the targets. Each target sets up the environment that it needs.

SHELL := /bin/sh
PYTHON ?= python3
BIN := .venv/bin
export PYTHON
# Tests start hundreds of processes, and without cached bytecode each would recompile everything.
unexport PYTHONDONTWRITEBYTECODE

# COMPILED=1 or 0 selects the compiled or the pure Python build, in every target that offers both.
ifneq ($(filter-out 0 1,$(COMPILED)),)
$(error COMPILED must be 0 or 1, not "$(COMPILED)")
endif
# Tests use the compiled package from here. Next to the source, it would shadow the .py files.
COMPILED_DIR := build/compiled
COMPILED_ENV = PYTHONPATH=$(abspath $(COMPILED_DIR))
# The prerequisite and the environment of a target whose nodes run the source by default.
SELECTED_PACKAGE = $(if $(filter 1,$(COMPILED)),compiled-package)
SELECTED_ENV = $(if $(SELECTED_PACKAGE),$(COMPILED_ENV))
# The last value of a build argument counts, so COMPILED overrides BUILD.
IMAGE_ARGS = $(strip $(BUILD) $(if $(COMPILED),--build-arg COMPILED=$(COMPILED)))
UNCOMPILED_BY_DEFAULT = $(if $(COMPILED),,--build-arg COMPILED=0)

.DEFAULT_GOAL := help
.PHONY: compiled-package programs runtime run-tiers types rules
.PHONY: image image-test kind kind-down kind-test compose-test systemd-test dist installs wheels test-compiled soak object-stores generated-clients
.PHONY: gate ci test-changed check-workflows release release-image release-image-test site check-unpublished publish pypi github-release audit
.PHONY: console console-firefox console-scale help setup cluster test test-system test-deploy test-long etcd sim sim-coverage chaos upgrade coverage check fix generate lock clean accidents explore mutants pods bench

##@ Everyday targets

test: run-tiers ## unit tests and a smoke test; needs only Python (ARGS="tests/unit -k name" selects tests)
test-system: run-tiers ## integration, etcd, end-to-end, compatibility and simulation tests; needs only Python

check: setup ## check lint, types, import layers and generated files
	@$(MAKE) --no-print-directory --jobs=2 --output-sync=target types rules

fix: setup generate ## apply lint fixes, format the code and update generated files
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

console: setup programs ## build the console's files, which nodes serve under /console/
	@$(BIN)/python -m tools.build_console

##@ Environment and generated files

setup: ## create or update .venv from requirements.lock (other targets do this automatically)
	@$(PYTHON) tools/bootstrap.py all

cluster: runtime ## start five nodes on this machine; Ctrl-C stops them
	@$(BIN)/kvorum dev

generate: setup ## update the generated files, such as protobuf code, the sync client, reference pages and dashboards
	@set -e; for name in $(GENERATORS); do (set -x; $(BIN)/python -m tools.generate_$$name); done

lock: setup ## regenerate requirements*.lock from pyproject.toml
	$(BIN)/python tools/lock.py
	@$(PYTHON) tools/bootstrap.py all

clean: ## remove the environment, caches and the data of the local cluster
	rm -rf .venv .venv.lock data kvorum-data kvorum-dev build dist htmlcov .coverage .coverage.* service/*.egg-info
	rm -rf client/build client/*.egg-info console/node_modules
	rm -rf .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache .cache
	find service tests tools bench -name __pycache__ -type d -prune -exec rm -rf {} +

help: ## show this help
	@awk -F ':.*## ' '/^##@ / {printf "%s%s:\n", gap, substr($$0, 5); gap = "\n"} \
	  /^[a-z%-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ More tests

test-deploy: run-tiers ## chart, alerts, console, pods and chaos tests; needs root, installs Debian packages

test-long: setup programs ## tests that are too slow for CI, then `make accidents` unless ARGS selects tests; needs root
	@$(BIN)/pytest --tier=long $(ARGS)
	$(if $(ARGS),,@$(MAKE) --no-print-directory accidents)

# A release is recorded after its gate, so the newest record is that of the last release.
PRINT_LAST_RELEASE := from tests.compat.released.kept import LAST_COMMIT; print(LAST_COMMIT)

test-changed: setup programs ## the long tests whose files were added or changed since the last release; needs root
	@$(BIN)/python -m tools.gate.changed_tests "$$($(BIN)/python -c '$(PRINT_LAST_RELEASE)')"

# Most other tests pass fakes, which compiled code rejects because it checks types at run time.
COMPILED_TESTS := tests/unit/raft tests/unit/mvcc tests/unit/net/http2 tests/unit/transport tests/properties \
  tests/faults/simulation tests/integration/node tests/integration/etcd tests/integration/app tests/integration/e2e

test-compiled: compiled-package programs ## run the tests on a compiled kvorum (minutes; ARGS="tests/integration/e2e" selects tests)
	@$(COMPILED_ENV) $(BIN)/pytest $(or $(ARGS),$(COMPILED_TESTS))

ci: ## run everything that CI runs, on Debian as root (PART=check, unit, system, deploy or compiled)
	@.ci/run $(PART)

coverage: setup programs ## run all tests and report line coverage
	@rm -f .coverage .coverage.*
	@$(BIN)/pytest -p pytest_cov --cov --cov-report=term --cov-report=html $(ARGS)

etcd: setup $(SELECTED_PACKAGE) ## compare etcd and kvorum, then test programs written for etcd (ARGS="watches" selects cases)
	@$(SELECTED_ENV) $(BIN)/python -m tests.compat.etcd $(ARGS)
	$(if $(ARGS),,@$(SELECTED_ENV) $(BIN)/pytest tests/compat/etcd/programs/try_*.py tests/compat/etcd/programs/test_*.py)

upgrade: setup $(SELECTED_PACKAGE) ## upgrade clusters of the latest release to this version under load, for TIME=300 seconds
	@$(SELECTED_ENV) $(BIN)/python -m tests.compat.released --time $(or $(TIME),300)

installs: setup ## test every installation method (minutes)
	@$(BIN)/pytest --timeout=1800 tests/compat/installs/every_way.py $(ARGS)

generated-clients: setup ## generate Python and TypeScript clients from api/swagger.yaml, and run them (minutes; needs npm)
	@$(BIN)/pytest --timeout=900 tests/compat/openapi/try_generated_clients.py $(ARGS)

object-stores: setup ## test backups against MinIO and SeaweedFS, which it downloads (two minutes; needs zstd)
	@$(BIN)/pytest --timeout=900 tests/integration/cli/backups/try_real_stores.py $(ARGS)

# The other files test what only Chromium's driver can observe, such as requests and processes.
CONSOLE_TASKS := checks deploys editing faults flows folder_changes history import_checks live members safe_defaults sizes users

console-firefox: setup programs ## test the console's main tasks in Firefox, which it installs (minutes; needs root)
	@$(PYTHON) -m tools.ensure_firefox
	@CONSOLE_BROWSER=firefox $(BIN)/pytest -m "not long" $(CONSOLE_TASKS:%=tests/integration/console/test_%.py) $(ARGS)

console-scale: setup programs $(SELECTED_PACKAGE) ## test the console with 100,000 keys and nine browser tabs (minutes)
	@$(SELECTED_ENV) $(BIN)/pytest -s tests/integration/console/try_scale.py

bench: COMPILE_LEVEL := 3
bench: setup $(SELECTED_PACKAGE) ## benchmark kvorum against etcd, 100 minutes (TABLE=1: 60; QUICK=1: two; ONLY=interfaces: nine; ROWS, ROUNDS, SECONDS, TRIALS)
	@$(SELECTED_ENV) $(BIN)/python -m bench run $(if $(QUICK),--quick) $(if $(TABLE),--table) $(if $(ROUNDS),--rounds $(ROUNDS)) \
	  $(if $(SECONDS),--seconds $(SECONDS)) $(if $(TRIALS),--trials $(TRIALS)) $(if $(ONLY),--only $(ONLY)) \
	  $(if $(ROWS),--rows '$(value ROWS)')

##@ Fault injection

sim: setup ## run random simulation seeds until one fails (SEED=7 replays one with a trace)
	@$(BIN)/python -m tests.simulator.simulate $(if $(SEED),--seed=$(SEED)) $(ARGS)

sim-coverage: setup ## report what the fixed simulation seeds do not reach (ARGS="etcd node" adds packages)
	@$(BIN)/python -m tests.faults.simulation.reach $(ARGS)

accidents: setup ## run all pairs of accidents, and triples for SECONDS=3600 of CPU time (ARGS="crash:a revert:bc" replays one)
	@$(BIN)/python -m tests.faults.accidents --seconds $(or $(SECONDS),3600) $(ARGS)

BOUNDS := TERMS TICKS ENTRIES MESSAGES CRASHES DUPLICATES CHANGES TRANSFERS LEARNERS LED FORWARDS READS SECONDS
explore: setup ## model-check three Raft cores within bounds (TERMS=2 MESSAGES=3 …)
	@$(BIN)/python -m tests.faults.exploration $(foreach bound,$(BOUNDS),$(if $($(bound)),$(bound)=$($(bound))))

mutants: setup ## inject known bugs and check that the tests catch each (MUTANTS="name name" selects some)
	@$(BIN)/python -m tests.faults.mutants $(MUTANTS)

chaos: setup $(SELECTED_PACKAGE) ## inject faults into five real nodes for TIME=300 seconds (partitions need root)
	@$(SELECTED_ENV) $(BIN)/python -m tests.faults.chaos --time $(or $(TIME),300) $(CHAOS)
	$(if $(CHAOS),,@$(SELECTED_ENV) $(BIN)/python -m tests.faults.chaos.etcd_scenario)
	$(if $(CHAOS),,@$(SELECTED_ENV) $(BIN)/python -m tests.faults.chaos.client_scenario --time 60)

soak: compiled-package ## repeat all requests on a compiled kvorum for TIME=3600 seconds, and check for leaks
	@$(COMPILED_ENV) $(BIN)/python -m tests.faults.soak --time $(or $(TIME),3600) $(ARGS)

##@ Deployments

image: ## build the container image with docker, podman or buildah (IMAGE=name:tag)
	@deploy/image/build.sh $(IMAGE_ARGS)

image-test: setup ## build the image on a fresh Debian and test it with three nodes (as root; minutes)
	@$(BIN)/python -m tests.deploy.image.real $(IMAGE_ARGS)

compose-test: setup ## test deploy/compose with docker-compose on podman (minutes)
	@ENGINE=podman IMAGE=localhost/kvorum:compose deploy/image/build.sh $(UNCOMPILED_BY_DEFAULT) $(IMAGE_ARGS)
	@$(BIN)/pytest --timeout=900 tests/deploy/hosts/try_compose.py $(ARGS)

systemd-test: setup ## test deploy/systemd on three podman containers with systemd (as root; minutes)
	@ENGINE=podman IMAGE=localhost/kvorum:compose deploy/image/build.sh $(UNCOMPILED_BY_DEFAULT) $(IMAGE_ARGS)
	@podman build --tag localhost/kvorum:systemd tests/deploy/hosts
	@$(BIN)/pytest --timeout=900 tests/deploy/hosts/try_systemd.py $(ARGS)

pods: setup programs ## test the chart's lifecycle with pods as local processes, as root (7 minutes)
	@$(BIN)/python -m tests.deploy.pods

kind: ## start three nodes with Prometheus and Grafana on kind (COMPILED=0 is quicker)
	@PATH="$$PATH:$(CURDIR)/$(BIN)" deploy/kind/up.sh $(IMAGE_ARGS)

kind-down: ## delete the cluster that `make kind` created
	@deploy/kind/down.sh

kind-test: setup ## test install, login, restore and a lost machine on kind (ARGS="helm dns" selects checks)
	@PATH="$$PATH:$(CURDIR)/$(BIN)" $(BIN)/python -m tests.deploy.kind.real $(ARGS) -- $(IMAGE_ARGS)

##@ Releases

gate: ## run every release check that has no valid pass, as root (up to two hours; STEPS="etcd pods" selects some)
	@$(PYTHON) -m tools.gate $(STEPS)

dist: ## build kvorum and kvorum-client into dist/, as wheels and sdists
	@$(PYTHON) -m tools.build_packages dist

wheels: setup ## build a faster, compiled wheel for PYTHON in dist/ (5 minutes; needs a C compiler)
	@rm -rf build
	@KVORUM_COMPILE=1 $(BIN)/uv build --quiet --wheel --no-build-isolation --python $(BIN)/python --out-dir dist .

RELEASE = $(PYTHON) -m tools.release --registry='$(REGISTRY)' --tag='$(RELEASE_TAG)' \
  --engine='$(ENGINE)' --build='$(IMAGE_ARGS)' --images='$(IMAGES)'

release: setup ## build a release in dist/: packages, chart, image, SBOM, notes and manual (REGISTRY=host/path)
	@$(RELEASE) build $(if $(filter 1,$(PYPI)),--pypi)

release-image: ## build only the image's OCI archive in dist/, for this machine's architecture
	@$(RELEASE) image

release-image-test: ## start a node from the image's archive in dist/ (needs podman or docker)
	@$(RELEASE) smoke

site: ## build the manual as a static site in build/site; fails on broken links
	@$(RELEASE) site

check-unpublished: ## fail if this version is on GitHub, in REGISTRY or, with PYPI=1, on PyPI (needs gh; PLAIN_HTTP=1)
	@$(RELEASE) unpublished $(if $(filter 1,$(PYPI)),--pypi) $(if $(filter 1,$(PLAIN_HTTP)),--plain-http)

publish: setup $(filter release,$(MAKECMDGOALS)) ## push the image and the chart in dist/ to REGISTRY=host/path (SIGN=1, PLAIN_HTTP=1)
	@$(RELEASE) publish $(if $(filter 1,$(SIGN)),--sign) $(if $(filter 1,$(PLAIN_HTTP)),--plain-http)

pypi: setup ## upload PACKAGE=kvorum or kvorum-client from dist/ to PyPI; works only in the release workflow
	@$(RELEASE) pypi --package='$(PACKAGE)'

github-release: ## create the GitHub release of the version's tag from dist/ (needs gh)
	@$(RELEASE) github

check-workflows: ## check the GitHub workflows with actionlint and zizmor
	@$(RELEASE) workflows

audit: ## look up the locked Python and npm packages in the OSV vulnerability database
	@$(RELEASE) audit

# Internal targets, which `make help` does not list.

runtime:
	@$(PYTHON) tools/bootstrap.py

programs: setup
	@$(PYTHON) -m tools.ensure_programs

# Tiers that are named together share one run, which overlaps waiting tests with computing ones.
TIERS := $(patsubst test-%,%,$(patsubst test,unit,$(filter test test-system test-deploy,$(MAKECMDGOALS))))
run-tiers: setup $(if $(filter deploy,$(TIERS)),programs)
	@$(BIN)/python tools/run_tests.py $(addprefix --tier=,$(TIERS)) $(ARGS)

test test-system test-deploy:
	@:

# The C compiler's optimization level. The image has 3, which takes longer to build.
COMPILE_LEVEL := 0
# This builds in a copy of the source, so that other tests can run meanwhile.
compiled-package: setup
	@rm -rf $(COMPILED_DIR) && mkdir -p $(COMPILED_DIR)/source
	@cp -R pyproject.toml setup.py README.md SECURITY.md LICENSE deploy docs service tools $(COMPILED_DIR)/source
	@KVORUM_COMPILE=1 KVORUM_COMPILE_LEVEL=$(COMPILE_LEVEL) $(BIN)/uv build --quiet --wheel --no-build-isolation \
	  --python $(BIN)/python --out-dir $(COMPILED_DIR) $(COMPILED_DIR)/source
	@$(BIN)/python -m zipfile -e $(COMPILED_DIR)/*.whl $(COMPILED_DIR) && rm -rf $(COMPILED_DIR)/source

types:
	$(BIN)/mypy service tests/simulator tools bench examples/shop.py

# tools/generate_*.py, in the order in which they must run.
GENERATORS := version proto openapi client chart_docs metrics cli_docs python_docs settings dashboards

rules:
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports --no-logo
	@set -e; for name in $(GENERATORS); do (set -x; $(BIN)/python -m tools.generate_$$name --check); done
