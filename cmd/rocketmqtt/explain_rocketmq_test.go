//go:build long

package main

import (
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// On RocketMQ, the explain command names maxFirstTopics as the cause if a first-level topic exceeds
// that limit. It finds no problem with a topic within the limit.
func TestExplainTopicBeyondMaxFirstTopics(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	data := filepath.Join(t.TempDir(), "data")
	to := startBrokerIn(t, data, map[string]string{
		"NAMESRV_ADDR": c.Namesrv(), "store": "rocketmq", "localAddress": "127.0.0.1", "maxFirstTopics": "1",
		"defaultTopic": "off", "consolePort": "off",
	})
	publish := func(topic string, want int) {
		t.Helper()
		if code, _, stderr := run(t, append([]string{"pub", "-t", topic, "-m", "x", "-q", "1"}, to...)...); code != want {
			t.Fatalf("pub -t %s exited with status %d: %s", topic, code, stderr)
		}
	}
	publish("one/a", 0)
	publish("/two/a", exitFailed)
	poll(t, "nothing on this node blocks delivery", 0, "explain", "one/a", "--data-dir", data)
	poll(t, "CAUSE     no RocketMQ topic can be created for the first-level topic \"two\": either the limit maxFirstTopics=1 "+
		"has been reached", 1, "explain", "/two/a", "--data-dir", data)
}
