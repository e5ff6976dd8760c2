// Inserts rows with a bare pipelined libpq loop, 1,000 to a transaction, and prints the rows per second.
//   pq_loop CONNINFO ROWS
#include <postgresql/libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void check(int is_right, PGconn *connection) {
    if (is_right) return;
    fprintf(stderr, "pq_loop: %s\n", PQerrorMessage(connection));
    exit(1);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    PGconn *connection = PQconnectdb(arguments[1]);
    PGresult *result = PQprepare(connection, "row", "INSERT INTO flow VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", 0, NULL);
    check(PQresultStatus(result) == PGRES_COMMAND_OK && PQenterPipelineMode(connection), connection);
    char id[33], payload[201] = {0};
    memset(payload, 'x', 200);
    const char *values[] = {id, "c100", payload};
    long rows = atol(arguments[2]);
    double start = now();
    for (long row = 0; row < rows;) {
        do {
            snprintf(id, sizeof id, "%032lx", row);
            check(PQsendQueryPrepared(connection, "row", 3, values, NULL, NULL, 0), connection);
        } while (++row % 1000 && row < rows);
        check(PQpipelineSync(connection), connection);
        for (ExecStatusType status = PGRES_COMMAND_OK; status != PGRES_PIPELINE_SYNC; PQclear(result)) {
            if (!(result = PQgetResult(connection))) continue;
            status = PQresultStatus(result);
            check(status != PGRES_FATAL_ERROR, connection);
        }
    }
    printf("%.0f\n", rows / (now() - start));
    return 0;
}
