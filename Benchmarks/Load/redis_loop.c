// Sets fields of a hash with a bare hiredis loop, BATCH commands to a pipeline, and prints the rows per second.
//   redis_loop PORT PASSWORD ROWS BATCH
#include <hiredis/hiredis.h>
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
    fprintf(stderr, "redis_loop: %s\n", reason);
    exit(1);
}

static void read_reply(redisContext *connection) {
    void *answer;
    if (redisGetReply(connection, &answer) != REDIS_OK) fail(connection->errstr);
    redisReply *reply = answer;
    if (reply->type == REDIS_REPLY_ERROR) fail(reply->str);
    freeReplyObject(reply);
}

int main(int count, char **arguments) {
    if (count != 5) return 2;
    long rows = atol(arguments[3]), batch = atol(arguments[4]);
    if (batch < 1 || rows % batch) fail("BATCH must be positive, and divide ROWS");
    redisContext *connection = redisConnect("127.0.0.1", atoi(arguments[1]));
    if (!connection || connection->err) fail(connection ? connection->errstr : "out of memory");
    redisAppendCommand(connection, "AUTH %s", arguments[2]);
    read_reply(connection);

    char id[33], payload[200];
    memset(payload, 'x', sizeof payload);
    const char *words[] = {"HSET", "flow", id, payload};
    const size_t lengths[] = {4, 4, 32, sizeof payload};
    double start = now();
    for (long row = 0; row < rows;) {
        for (long index = 0; index < batch; index++) {
            snprintf(id, sizeof id, "%032lx", row++);
            if (redisAppendCommandArgv(connection, 4, words, lengths) != REDIS_OK) fail(connection->errstr);
        }
        for (long index = 0; index < batch; index++) read_reply(connection);
    }
    printf("%.0f\n", rows / (now() - start));
    redisFree(connection);
    return 0;
}
