# The Python environment of the tests and tools. Each stamp is written last, so that an interrupted installation is repeated.
VENV := .venv
PYTHON := $(VENV)/bin/python3
# Debian's own is the one that packages.apt completes.
SYSTEM_PYTHON ?= $(if $(wildcard /etc/debian_version),/usr/bin/python3,python3)
PIP_INSTALL := -m pip install --quiet --disable-pip-version-check

# What `make test` needs.
$(VENV)/base: Tests/Integration/requirements-smoke.txt examples/help-desk/requirements.txt
	@scripts/setup.sh test
	$(SYSTEM_PYTHON) -m venv --clear $(VENV)
	timeout 600 $(PYTHON) $(PIP_INSTALL) -r $<
	@touch $@

$(VENV)/ready: $(VENV)/base Tests/Integration/requirements.txt Tests/Browser/requirements.txt scripts/requirements.txt \
    Tests/Integration/requirements-monitor.txt
	timeout 600 $(PYTHON) $(PIP_INSTALL) $(addprefix -r ,$(filter %/requirements.txt,$^))
	$(SYSTEM_PYTHON) -m venv --clear $(VENV)/monitor
	timeout 600 $(VENV)/monitor/bin/python3 $(PIP_INSTALL) -r $(filter %-monitor.txt,$^)
	@touch $@
