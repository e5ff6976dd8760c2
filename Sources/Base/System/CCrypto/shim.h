#include <openssl/core_names.h>
#include <openssl/decoder.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <openssl/provider.h>
#include <openssl/rand.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

// Swift imports neither variadic functions nor function-like macros.
static inline EVP_PKEY *sluice_generate_ec_key(OSSL_LIB_CTX *context, const char *curve) {
    return EVP_PKEY_Q_keygen(context, NULL, "EC", curve);
}
static inline long sluice_bio_contents(BIO *bio, char **start) { return BIO_get_mem_data(bio, start); }
