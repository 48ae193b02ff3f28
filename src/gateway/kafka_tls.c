// Restricts librdkafka's TLS to what FIPS 140-3 approves. Only the FIPS build has this file.
//
// librdkafka has no setting for the suites of TLS 1.3, and doesn't expose its context, so it would offer ChaCha20. The
// linker therefore sends its calls of SSL_CTX_new here (build.rs). Nothing else in the binary uses libssl.

#include <openssl/ssl.h>

#define TLS13_SUITES "TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256"
#define TLS12_SUITES "ECDHE+AESGCM"
#define GROUPS "P-256:P-384"
#define SIGNATURES                                                                                                     \
  "ecdsa_secp256r1_sha256:ecdsa_secp384r1_sha384:ecdsa_secp521r1_sha512:ed25519:"                                      \
  "rsa_pss_rsae_sha256:rsa_pss_rsae_sha384:rsa_pss_rsae_sha512:rsa_pkcs1_sha256:rsa_pkcs1_sha384:rsa_pkcs1_sha512"

SSL_CTX *__real_SSL_CTX_new(const SSL_METHOD *method);

// Returns no context rather than an unrestricted one. librdkafka then fails to create the client.
SSL_CTX *__wrap_SSL_CTX_new(const SSL_METHOD *method) {
  SSL_CTX *context = __real_SSL_CTX_new(method);
  if (context == NULL) {
    return NULL;
  }
  int is_restricted = SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) &&
                      SSL_CTX_set_ciphersuites(context, TLS13_SUITES) &&
                      SSL_CTX_set_strict_cipher_list(context, TLS12_SUITES) &&
                      SSL_CTX_set1_groups_list(context, GROUPS) && SSL_CTX_set1_sigalgs_list(context, SIGNATURES);
  if (!is_restricted) {
    SSL_CTX_free(context);
    return NULL;
  }
  return context;
}
