package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func TestListsShowWhereMessagesWait(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	t.Cleanup(app.Close)
	data := t.TempDir()
	to := startBrokerIn(t, data, map[string]string{"webhook.app.url": app.URL, "webhook.app.topics": "jobs"})
	addr := net.JoinHostPort(to[1], to[3])
	mqtttest.Connect(t, addr, mqtttest.Hello("worker")).Subscribe("$share/g/jobs", 1)
	mqtttest.Connect(t, addr, mqtttest.Hello("source")).Publish("jobs", "x", 1)
	poll(t, "worker (1 unacked)", 0, "groups", "--data-dir", data)
	poll(t, `"unacknowledged":{"worker":1}`, 0, "groups", "--json", "--data-dir", data)
	poll(t, "disconnected", 0, "clients", "--data-dir", data)
}
