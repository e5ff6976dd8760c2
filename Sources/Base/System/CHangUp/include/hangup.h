// Nothing to call: hangup.c works by being linked.
