##@ Checking the sources

SWIFT_SOURCES := Package.swift Plugins Sources Benchmarks Tests

.PHONY: check-imports
check-imports: ## compare the imports in the sources with the arrows in Package.swift, and check the order of Broker's folders
	@SWIFT="$(SWIFT)" python3 scripts/check-imports.py
	@python3 scripts/check-folders.py

.PHONY: format-check
format-check: ## say what `make format` would change
	@swift format lint --strict --parallel --recursive $(SWIFT_SOURCES)

.PHONY: format
format: ## rewrite the Swift sources in the house style
	@swift format format --in-place --parallel --recursive $(SWIFT_SOURCES)

.PHONY: lint
lint: $(VENV)/ready ## run ruff, mypy, shellcheck, eslint and tsc
	@scripts/setup.sh lint
	@scripts/lint.sh $(VENV)

##@ Generated pages

.PHONY: functions-page
functions-page: current-build ## write docs/reference/functions.md, the page of the rule language's functions
	$(CURRENT_BIN) rules functions --markdown > docs/reference/functions.md

.PHONY: config-page
config-page: current-build ## write docs/reference/config.md, the page of the configuration's keys
	$(CURRENT_BIN) config reference --markdown > docs/reference/config.md

.PHONY: commands-page
commands-page: current-build ## write docs/reference/commands.md, the page of the commands and their options
	python3 scripts/commands-page.py $(CURRENT_BIN) > docs/reference/commands.md

.PHONY: action-keys-page
action-keys-page: current-build ## write docs/reference/action-keys.md, the page of the keys of actions, connectors and sources
	python3 scripts/action-keys-page.py $(CURRENT_BIN) > docs/reference/action-keys.md

.PHONY: alarms-page
alarms-page: ## write the table in docs/guide/alarms.md and the dashboard's texts of the alarms
	UPDATE_DOCS=1 $(MAKE) check FILTER=ProblemsTests

.PHONY: conformance-page
conformance-page: ## write docs/conformance.md: MQTT's statements, the code and the tests that bear their numbers
	@python3 scripts/conformance-page.py

SCREENSHOT_ARGS ?=

.PHONY: screenshot
screenshot: build $(VENV)/ready ## write docs/images/dashboard.png (SCREENSHOT_ARGS='--all FOLDER' takes every screen)
	@scripts/setup.sh browser
	$(PYTHON) scripts/dashboard-screenshots.py $(SCREENSHOT_ARGS)
