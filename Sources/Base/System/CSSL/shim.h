#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

// Swift does not import function-like macros.

/// Sets the protocol versions and the options that all contexts share. Returns 1 on success.
static inline int sluice_ssl_configure(SSL_CTX *context, int min_version, int max_version) {
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    return SSL_CTX_set_min_proto_version(context, min_version) && SSL_CTX_set_max_proto_version(context, max_version);
}

static inline void sluice_ssl_prefer_server_ciphers(SSL_CTX *context) {
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
}

static inline void sluice_ssl_disable_resumption(SSL_CTX *context) {
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
}

static inline int sluice_ssl_add_chain_certificate(SSL_CTX *context, X509 *certificate) {
    return (int)SSL_CTX_add1_chain_cert(context, certificate);
}

static inline void sluice_ssl_on_server_name(SSL_CTX *context, int (*callback)(SSL *, int *, void *), void *argument) {
    SSL_CTX_set_tlsext_servername_callback(context, callback);
    SSL_CTX_set_tlsext_servername_arg(context, argument);
}

static inline int sluice_ssl_set_server_name(SSL *ssl, const char *name) {
    return (int)SSL_set_tlsext_host_name(ssl, name);
}

/// A callback for `SSL_CTX_set_cert_verify_callback`. It verifies as OpenSSL does, but may also use the certificates of
/// the stack `intermediates` as if the peer had sent them.
static inline int sluice_verify_with_intermediates(X509_STORE_CTX *verification, void *intermediates) {
    STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(verification);
    STACK_OF(X509) *all = sk_X509_dup((STACK_OF(X509) *)intermediates);
    int is_valid = all && (!sent || X509_add_certs(all, sent, X509_ADD_FLAG_DEFAULT));
    X509_STORE_CTX_set0_untrusted(verification, all);
    is_valid = is_valid && X509_verify_cert(verification) > 0;
    X509_STORE_CTX_set0_untrusted(verification, sent);
    sk_X509_free(all);
    return is_valid;
}

/// The reason code of the first error in the thread's queue if libssl raised it, and 0 otherwise.
static inline int sluice_ssl_error_reason(void) {
    unsigned long error = ERR_peek_error();
    return ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
}

/// Whether the last error is that a PEM file has no further block.
static inline int sluice_pem_is_at_end(void) {
    unsigned long error = ERR_peek_last_error();
    return ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

/// Writes a name as RFC 2253 does, in UTF-8 and with control characters escaped.
static inline int sluice_x509_print_name(BIO *bio, const X509_NAME *name) {
    return X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB);
}

/// The number of a name's parts, including empty ones, for which OpenSSL has no entry. Returns 0 on failure.
static inline int sluice_x509_name_part_count(const X509_NAME *name) {
    const unsigned char *der;
    size_t size;
    ASN1_SEQUENCE_ANY *parts = X509_NAME_get0_der(name, &der, &size) ? d2i_ASN1_SEQUENCE_ANY(NULL, &der, size) : NULL;
    int count = parts ? sk_ASN1_TYPE_num(parts) : 0;
    sk_ASN1_TYPE_pop_free(parts, ASN1_TYPE_free);
    return count;
}
