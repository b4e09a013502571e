//go:build long

package e2e

import (
	"fmt"
	"net/http/httptrace"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The requests come in a burst, each on its own connection, and share one response topic. The
// node needs its own process, or the callers' goroutines would starve its first password check.
func TestThousandsOfRequestsWait(t *testing.T) {
	const requests, password = 5000, "a password"
	console := porttest.Addr(t)
	b := broker.Start(t, broker.Options{Set: []string{broker.ConsoleAt(console), "consolePassword=" + password, "memoryLimit=1500MB"}})
	device := mqtttest.Connect(t, b.TCP, mqtttest.Hello("device"))
	device.Subscribe("cmd", 1)
	backend, err := apiclient.Remote("http://"+console, "", password)
	testutil.Must(t, err)
	defer backend.Close()
	backend.Timeout = 5 * time.Minute
	began, results := time.Now(), make(chan error, requests)
	// The node may evict a connection that is silent for 2 s. With thousands of runnable
	// goroutines, this process can take that long to write a request after it has connected.
	unsent := make(chan struct{}, 128)
	for i := range requests {
		unsent <- struct{}{}
		go func() {
			sent := sync.OnceFunc(func() { <-unsent })
			defer sent()
			ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sent() }})
			var reply admin.Reply
			err := backend.Post(ctx, "/request", map[string]any{"topic": "cmd", "payload": fmt.Sprint(i), "timeout": 300}, &reply)
			if err == nil && reply.Payload != fmt.Sprint(i) {
				err = fmt.Errorf("request %d got the reply %q", i, reply.Payload)
			}
			results <- err
		}()
	}
	var commands []*mqtt.Publish
	for len(commands) < requests {
		if len(results) > 0 {
			t.Fatalf("a request ended after %d commands: %v", len(commands), <-results)
		}
		commands = append(commands, device.Receive())
	}
	waiting := time.Now()
	operator, err := apiclient.Remote("http://"+console, "", password)
	testutil.Must(t, err)
	defer operator.Close()
	testutil.Must(t, operator.Get(t.Context(), "/overview", nil, new(map[string]any)))
	t.Logf("all were waiting after %v, and the console then responded in %v", waiting.Sub(began), time.Since(waiting))
	for _, command := range slices.Backward(commands) {
		device.MustSend(&mqtt.Publish{Topic: command.ResponseTopic, CorrelationData: command.CorrelationData, Payload: command.Payload})
	}
	for range requests {
		testutil.Must(t, testutil.Receive(t, results))
	}
}
