package main

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// In a container, the commands have the broker's environment, and so know its user.
func TestCommandsUseTheConfiguredPassword(t *testing.T) {
	dir, port := t.TempDir(), porttest.Port(t)
	to := startBrokerIn(t, dir, map[string]string{"mqttPort": port, "username": "home", "password": "s3cret"})
	for name, value := range map[string]string{
		"USERNAME": "home", "PASSWORD": "s3cret", "MQTT_PORT": port, "DATA_DIR": dir, "BIND_ADDRESS": "127.0.0.1",
		"MQTT_WS_PORT": "off", "EXPORTER_PORT": "off",
	} {
		t.Setenv("ROCKETMQTT_"+name, value)
	}
	pub := []string{"pub", "-t", "a", "-m", "b", "-q", "1"}
	for _, tt := range []struct {
		args []string
		ok   bool
		want string
	}{
		{pub, true, ""},
		{append(pub, "-u", "home", "-P", "other"), false, ""},
		{append(pub, to...), false, ""}, // an explicit address does not get the password
		{[]string{"doctor"}, true, "a test message was delivered through 127.0.0.1:" + port},
		{[]string{"check"}, true, "password, as user home"},
	} {
		code, stdout, stderr := run(t, tt.args...)
		if out := stdout + stderr; (code == 0) != tt.ok || !strings.Contains(out, tt.want) || strings.Contains(out, "s3cret") {
			t.Errorf("%q: exit status %d, want %q in:\n%s", tt.args, code, tt.want, out)
		}
	}
}
