// The least that libcurl needs for a POST: a multi loop over epoll that does nothing else.
//   curl_loop URL COUNT CONCURRENCY [CA_FILE 1.1|2]    prints its CPU time per request, in microseconds
// With RATE in the environment, it starts that many requests a second.
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>

static int epoll;
static long timeout = -1;

static int watch(CURL *easy, curl_socket_t socket, int what, void *multi, void *known) {
    (void)easy;
    struct epoll_event event = {(what & CURL_POLL_IN ? EPOLLIN : 0) | (what & CURL_POLL_OUT ? EPOLLOUT : 0), {.fd = socket}};
    if (what != CURL_POLL_REMOVE && !known) curl_multi_assign(multi, socket, multi);
    return epoll_ctl(epoll, what == CURL_POLL_REMOVE ? EPOLL_CTL_DEL : known ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, socket, &event);
}

static int set_timer(CURLM *multi, long milliseconds, void *context) {
    (void)multi, (void)context;
    timeout = milliseconds;
    return 0;
}

static size_t discard(char *data, size_t size, size_t count, void *context) {
    (void)data, (void)context;
    return size * count;
}

int main(int argc, char **argv) {
    if (argc != 4 && argc != 6) return fputs("usage: curl_loop URL COUNT CONCURRENCY [CA_FILE 1.1|2]\n", stderr), 2;
    long is_http2 = argc == 6 && argv[5][0] == '2';
    long count = atol(argv[2]), started = 0, done = 0;
    epoll = epoll_create1(0);
    CURLM *multi = curl_multi_init();
    curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, watch);
    curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, multi);
    curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_timer);
    struct curl_slist *headers = curl_slist_append(NULL, "content-type: application/json");
    for (; started < count && started < atol(argv[3]); started++) {
        CURL *easy = curl_easy_init();
        curl_easy_setopt(easy, CURLOPT_URL, argv[1]);
        curl_easy_setopt(easy, CURLOPT_PROXY, "");
        curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
        curl_easy_setopt(easy, CURLOPT_TIMEOUT, 30L);
        curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "{\"pub\":1,\"seq\":12345,\"clientid\":\"load-publisher-1\"}");
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, discard);
        if (argc == 6) {
            curl_easy_setopt(easy, CURLOPT_CAINFO, argv[4]);
            curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
            curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)(is_http2 ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_1_1));
            curl_easy_setopt(easy, CURLOPT_PIPEWAIT, is_http2);
        }
        curl_multi_add_handle(multi, easy);
    }
    long interval = getenv("RATE") ? 1e9 / atof(getenv("RATE")) : 0;
    struct timespec due;
    clock_gettime(CLOCK_MONOTONIC, &due);
    clock_t began = clock();
    while (done < count) {
        struct epoll_event events[256];
        int number, ready = epoll_wait(epoll, events, 256, timeout);
        for (int index = 0; index < ready; index++) curl_multi_socket_action(multi, events[index].data.fd, 0, &number);
        if (ready == 0 || timeout == 0) {
            timeout = -1;
            curl_multi_socket_action(multi, CURL_SOCKET_TIMEOUT, 0, &number);
        }
        for (CURLMsg *message; (message = curl_multi_info_read(multi, &number)); done++) {
            if (message->data.result != CURLE_OK) return fprintf(stderr, "%s\n", curl_easy_strerror(message->data.result)), 1;
            CURL *easy = message->easy_handle;
            curl_multi_remove_handle(multi, easy);
            if (interval) {
                due.tv_sec += (due.tv_nsec + interval) / 1000000000;
                due.tv_nsec = (due.tv_nsec + interval) % 1000000000;
                clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
            }
            if (started++ < count) curl_multi_add_handle(multi, easy);
        }
    }
    printf("%.2f\n", (double)(clock() - began) / CLOCKS_PER_SEC * 1e6 / count);
}
