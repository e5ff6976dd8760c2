#include <curl/curl.h>

// curl_easy_setopt and curl_easy_getinfo are variadic, which Swift cannot call: one typed inline function a kind.
static inline CURLcode sluice_curl_set_long(CURL *h, CURLoption o, long v) { return curl_easy_setopt(h, o, v); }
static inline CURLcode sluice_curl_set_off(CURL *h, CURLoption o, curl_off_t v) { return curl_easy_setopt(h, o, v); }
static inline CURLcode sluice_curl_set_string(CURL *h, CURLoption o, const char *v) { return curl_easy_setopt(h, o, v); }
static inline CURLcode sluice_curl_set_pointer(CURL *h, CURLoption o, void *v) { return curl_easy_setopt(h, o, v); }
static inline CURLcode sluice_curl_set_list(CURL *h, CURLoption o, struct curl_slist *v) { return curl_easy_setopt(h, o, v); }
// Trusts the authorities of a file in place of the system's, which are in a folder as well.
static inline CURLcode sluice_curl_set_authorities(CURL *h, const char *file) {
    CURLcode result = curl_easy_setopt(h, CURLOPT_CAINFO, file);
    return result == CURLE_OK ? curl_easy_setopt(h, CURLOPT_CAPATH, NULL) : result;
}
typedef size_t (*sluice_curl_write_callback)(char *data, size_t size, size_t count, void *context);
static inline CURLcode sluice_curl_set_write(CURL *h, CURLoption o, sluice_curl_write_callback v) {
    return curl_easy_setopt(h, o, v);
}
static inline CURLcode sluice_curl_set_seek(CURL *h, curl_seek_callback v) {
    return curl_easy_setopt(h, CURLOPT_SEEKFUNCTION, v);
}
static inline CURLcode sluice_curl_get_long(CURL *h, CURLINFO i, long *v) { return curl_easy_getinfo(h, i, v); }
static inline CURLcode sluice_curl_get_off(CURL *h, CURLINFO i, curl_off_t *v) { return curl_easy_getinfo(h, i, v); }
static inline CURLcode sluice_curl_get_string(CURL *h, CURLINFO i, char **v) { return curl_easy_getinfo(h, i, v); }
static inline CURLcode sluice_curl_get_pointer(CURL *h, CURLINFO i, void **v) { return curl_easy_getinfo(h, i, v); }
static inline CURLMcode sluice_curl_multi_set_long(CURLM *h, CURLMoption o, long v) { return curl_multi_setopt(h, o, v); }
static inline CURLcode sluice_curl_set_open_socket(CURL *h, curl_opensocket_callback v) {
    return curl_easy_setopt(h, CURLOPT_OPENSOCKETFUNCTION, v);
}
static inline CURLcode sluice_curl_set_progress(CURL *h, curl_xferinfo_callback v, void *context) {
    curl_easy_setopt(h, CURLOPT_XFERINFOFUNCTION, v);
    curl_easy_setopt(h, CURLOPT_XFERINFODATA, context);
    return curl_easy_setopt(h, CURLOPT_NOPROGRESS, 0L);
}
static inline CURLcode sluice_curl_set_connection_observers(
    CURL *h, curl_sockopt_callback connection, curl_resolver_start_callback lookup, curl_prereq_callback request,
    void *context) {
    curl_easy_setopt(h, CURLOPT_PREREQFUNCTION, request);
    curl_easy_setopt(h, CURLOPT_PREREQDATA, context);
    curl_easy_setopt(h, CURLOPT_SOCKOPTFUNCTION, connection);
    curl_easy_setopt(h, CURLOPT_SOCKOPTDATA, context);
    curl_easy_setopt(h, CURLOPT_RESOLVER_START_FUNCTION, lookup);
    return curl_easy_setopt(h, CURLOPT_RESOLVER_START_DATA, context);
}
static inline CURLMcode sluice_curl_multi_set_callbacks(
    CURLM *h, curl_socket_callback socket, curl_multi_timer_callback timer, void *context) {
    curl_multi_setopt(h, CURLMOPT_SOCKETFUNCTION, socket);
    curl_multi_setopt(h, CURLMOPT_SOCKETDATA, context);
    curl_multi_setopt(h, CURLMOPT_TIMERFUNCTION, timer);
    return curl_multi_setopt(h, CURLMOPT_TIMERDATA, context);
}
static inline const curl_version_info_data *sluice_curl_version(void) { return curl_version_info(CURLVERSION_NOW); }
