// A tunnel with Mbed TLS that asks for records of 512 bytes.
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <sys/random.h>

#include "tunnel.h"

static int fill_random(void *unused, unsigned char *buf, size_t size) {
	return getrandom(buf, size, 0) != (ssize_t)size;
}

static void relay(mbedtls_ssl_context *ssl) {
	for (;;) {
		unsigned char buf[512];
		if (has_input()) {
			int n = transferred(read(STDIN_FILENO, buf, sizeof buf));
			check("send", mbedtls_ssl_write(ssl, buf, n) != n);
			continue;
		}

		int n = transferred(mbedtls_ssl_read(ssl, buf, sizeof buf));
		// Debian's build has a buffer of 16 KB, so the library would not notice this itself.
		check("record too large", mbedtls_ssl_get_bytes_avail(ssl));
		check("output", write(STDOUT_FILENO, buf, n) != n);
	}
}

int main(int argc, char **argv) {
	check("arguments", argc != 3);
	check("blocking mode", fcntl(BROKER, F_SETFL, 0));

	unsigned char der[4096];
	mbedtls_x509_crt ca;
	mbedtls_x509_crt_init(&ca);
	check("CA", mbedtls_x509_crt_parse_der(&ca, der, read_file(argv[1], der, sizeof der)));

	mbedtls_ssl_config config;
	mbedtls_ssl_config_init(&config);
	check("defaults", mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT));
	mbedtls_ssl_conf_rng(&config, fill_random, NULL);
	mbedtls_ssl_conf_ca_chain(&config, &ca, NULL);
	mbedtls_ssl_conf_max_version(&config, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3); // TLS 1.2
	check("record size", mbedtls_ssl_conf_max_frag_len(&config, MBEDTLS_SSL_MAX_FRAG_LEN_512));

	mbedtls_net_context broker = {BROKER};
	mbedtls_ssl_context ssl;
	mbedtls_ssl_init(&ssl);
	check("setup", mbedtls_ssl_setup(&ssl, &config));
	check("host", mbedtls_ssl_set_hostname(&ssl, argv[2]));
	mbedtls_ssl_set_bio(&ssl, &broker, mbedtls_net_send, mbedtls_net_recv, NULL);
	check("handshake", mbedtls_ssl_handshake(&ssl));

	relay(&ssl);
}
