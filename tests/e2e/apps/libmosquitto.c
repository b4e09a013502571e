// An app on libmosquitto, whose network loop reconnects. See ../matrix_app_test.go. Like
// mosquitto_sub, the app exits when that loop ends.

#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int number(const char *variable) { return atoi(getenv(variable)); }

static void report(int result) {
	if (result != MOSQ_ERR_SUCCESS) printf("error %s\n", mosquitto_strerror(result));
}

static void publish(struct mosquitto *client, const char *topic, int qos, const char *payload, bool retain) {
	report(mosquitto_publish(client, NULL, topic, (int)strlen(payload), payload, qos, retain));
}

static void subscribe(struct mosquitto *client, const char *filter) {
	report(mosquitto_subscribe(client, NULL, filter, number("QOS")));
}

static void on_connect(struct mosquitto *client, void *data, int code) {
	if (code != 0) {
		printf("error CONNACK 0x%02x\n", code);
		return;
	}
	puts("connected");
	publish(client, getenv("STATUS_TOPIC"), 1, "online", true);
	char *filters = strdup(getenv("FILTERS"));
	for (char *rest = filters; rest != NULL;) subscribe(client, strsep(&rest, ","));
	free(filters);
}

static void on_disconnect(struct mosquitto *client, void *data, int code) { printf("error disconnected with %d\n", code); }

static void on_publish(struct mosquitto *client, void *data, int id, int code, const mosquitto_property *properties) {
	if (code >= MQTT_RC_UNSPECIFIED) puts("refused");
}

static void on_message(struct mosquitto *client, void *data, const struct mosquitto_message *message) {
	printf("message %.*s\n", message->payloadlen, (const char *)message->payload);
}

static void *run_commands(void *client) {
	char *line = NULL;
	size_t size = 0;
	while (getline(&line, &size, stdin) > 0) {
		char *rest = line;
		const char *verb = strsep(&rest, " "), *topic = strsep(&rest, " \n");
		if (strcmp(verb, "publish") == 0) {
			int qos = atoi(strsep(&rest, " "));
			publish(client, topic, qos, strsep(&rest, "\n"), false);
		} else {
			subscribe(client, topic);
		}
	}
	_exit(0);
}

int main(void) {
	bool persistent = *getenv("PERSISTENT") != '\0';
	setvbuf(stdout, NULL, _IOLBF, 0);
	mosquitto_lib_init();
	struct mosquitto *client = mosquitto_new(getenv("CLIENT_ID"), !persistent, NULL);
	mosquitto_threaded_set(client, true);
	mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, number("VERSION"));
	mosquitto_username_pw_set(client, "app", "secret");
	mosquitto_will_set(client, getenv("STATUS_TOPIC"), (int)strlen("offline"), "offline", 1, true);
	mosquitto_connect_callback_set(client, on_connect);
	mosquitto_disconnect_callback_set(client, on_disconnect);
	mosquitto_publish_v5_callback_set(client, on_publish);
	mosquitto_message_callback_set(client, on_message);

	mosquitto_property *properties = NULL;
	if (persistent && number("VERSION") == MQTT_PROTOCOL_V5) {
		mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL, 3600);
	}
	report(mosquitto_connect_bind_v5(client, "127.0.0.1", number("PORT"), 60, NULL, properties));

	pthread_t commands;
	if (pthread_create(&commands, NULL, run_commands, client) != 0) return 1;
	report(mosquitto_loop_forever(client, -1, 1));
	_exit(1);
}
