// A tunnel with BearSSL and buffers for records of 1 KB, as in Tasmota.
#include <bearssl.h>
#include <string.h>

#include "tunnel.h"

// BearSSL needs this much room besides the contents of a record.
enum { INPUT_OVERHEAD = 325, OUTPUT_OVERHEAD = 85 };

static unsigned char ca[4096], subject[sizeof ca];
static unsigned char input[1024 + INPUT_OVERHEAD], output[1024 + OUTPUT_OVERHEAD];

static void append_name(void *context, const void *part, size_t size) {
	br_x500_name *name = context;
	memcpy(name->data + name->len, part, size);
	name->len += size;
}

static void relay(br_ssl_engine_context *engine) {
	unsigned state;
	while ((state = br_ssl_engine_current_state(engine)) != BR_SSL_CLOSED) {
		size_t size;
		if (state & BR_SSL_SENDREC) {
			unsigned char *buf = br_ssl_engine_sendrec_buf(engine, &size);
			br_ssl_engine_sendrec_ack(engine, transferred(write(BROKER, buf, size)));
		} else if (state & BR_SSL_RECVAPP) {
			unsigned char *buf = br_ssl_engine_recvapp_buf(engine, &size);
			br_ssl_engine_recvapp_ack(engine, transferred(write(STDOUT_FILENO, buf, size)));
		} else if ((state & BR_SSL_SENDAPP) && has_input()) {
			unsigned char *buf = br_ssl_engine_sendapp_buf(engine, &size);
			br_ssl_engine_sendapp_ack(engine, transferred(read(STDIN_FILENO, buf, size)));
			br_ssl_engine_flush(engine, 0);
		} else {
			unsigned char *buf = br_ssl_engine_recvrec_buf(engine, &size);
			br_ssl_engine_recvrec_ack(engine, transferred(read(BROKER, buf, size)));
		}
	}
}

int main(int argc, char **argv) {
	check("arguments", argc != 3);
	check("blocking mode", fcntl(BROKER, F_SETFL, 0));

	br_x509_trust_anchor anchor = {.dn = {subject, 0}, .flags = BR_X509_TA_CA};
	br_x509_decoder_context decoder;
	br_x509_decoder_init(&decoder, append_name, &anchor.dn);
	br_x509_decoder_push(&decoder, ca, read_file(argv[1], ca, sizeof ca));
	check("CA", br_x509_decoder_last_error(&decoder));
	anchor.pkey = *br_x509_decoder_get_pkey(&decoder);

	br_ssl_client_context client;
	br_x509_minimal_context verifier;
	br_ssl_client_init_full(&client, &verifier, &anchor, 1);
	br_ssl_engine_set_buffers_bidi(&client.eng, input, sizeof input, output, sizeof output);
	br_ssl_client_reset(&client, argv[2], 0);

	relay(&client.eng);
	check("TLS", br_ssl_engine_last_error(&client.eng));
}
