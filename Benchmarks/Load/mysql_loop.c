// Inserts rows with a bare libmariadb loop, one prepared INSERT of BATCH rows to a transaction, and prints the rows per second.
//   mysql_loop PORT PASSWORD ROWS BATCH
#include <mariadb/mysql.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void fail(const char *reason) {
    fprintf(stderr, "mysql_loop: %s\n", reason);
    exit(1);
}

static MYSQL_BIND text(char *bytes, unsigned long length) {
    return (MYSQL_BIND){.buffer_type = MYSQL_TYPE_STRING, .buffer = bytes, .buffer_length = length};
}

int main(int count, char **arguments) {
    if (count != 5) return 2;
    long rows = atol(arguments[3]), batch = atol(arguments[4]);
    if (batch < 1 || batch > 65535 / 3 || rows % batch) fail("BATCH must be 1 to 21845, and divide ROWS");
    MYSQL *connection = mysql_init(NULL);
    // Connector/C 3.4 demands TLS unless it is told not to verify.
    my_bool verifies = 0;
    mysql_options(connection, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verifies);
    mysql_options(connection, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    if (!mysql_real_connect(connection, "127.0.0.1", "sluice", arguments[2], "mqtt", atoi(arguments[1]), NULL, 0))
        fail(mysql_error(connection));

    char *sql = malloc(32 + 8 * batch), *end = stpcpy(sql, "INSERT INTO flow VALUES ");
    char(*ids)[33] = calloc(batch, sizeof *ids), payload[200];
    memset(payload, 'x', sizeof payload);
    MYSQL_BIND *values = calloc(3 * batch, sizeof *values);
    for (long index = 0; index < batch; index++) {
        end = stpcpy(end, index ? ",(?,?,?)" : "(?,?,?)");
        values[3 * index] = text(ids[index], 32);
        values[3 * index + 1] = text("c100", 4);
        values[3 * index + 2] = text(payload, sizeof payload);
    }
    MYSQL_STMT *statement = mysql_stmt_init(connection);
    if (mysql_stmt_prepare(statement, sql, end - sql) || mysql_stmt_bind_param(statement, values))
        fail(mysql_stmt_error(statement));

    double start = now();
    for (long row = 0; row < rows;) {
        for (long index = 0; index < batch; index++) snprintf(ids[index], sizeof *ids, "%032lx", row++);
        if (mysql_stmt_execute(statement)) fail(mysql_stmt_error(statement));
    }
    printf("%.0f\n", rows / (now() - start));
    mysql_close(connection);
    return 0;
}
