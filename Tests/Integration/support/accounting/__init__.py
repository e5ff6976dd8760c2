"""Generated rules and messages, a model of where each row ends, and checks of a running broker against that model."""
