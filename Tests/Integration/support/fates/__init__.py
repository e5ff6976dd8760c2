"""Messages with every fate that the broker knows, and what their traces must say."""
