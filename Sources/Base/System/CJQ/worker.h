#pragma once

// Answers the requests that come over a socket until its other end is closed. Returns what the process exits with.
int jq_worker(int socket);
