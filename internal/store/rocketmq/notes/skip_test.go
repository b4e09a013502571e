package notes

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestHistoryIsSkipped(t *testing.T) {
	for name, interrupt := range map[string]func(*world){
		"truncation": func(w *world) { w.refill(0) },
		"restart with a longer log": func(w *world) {
			server := w.brokers.Broker("a").Server
			server.Stop()
			w.refill(0, 1, 2, 0, 1, 2)
			server.Restart()
		},
		"outage": func(w *world) {
			w.count(testkit.CodePull, "a")
			pass(20 * time.Second)
			w.write("missed")
		},
		"pause": func(w *world) {
			_, err := w.Write(w.t.Context(), w.a, "PAUSE", nil)
			testutil.Must(w.t, err)
			pass(time.Second)
			w.write("missed")
		},
		"late response": func(w *world) {
			w.brokers.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
				if r.Code == testkit.CodePull {
					time.AfterFunc(25*time.Second, func() { b.Handle(r) })
				}
				return r.Code == testkit.CodePull
			})
			pass(16 * time.Second)
			w.write("missed")
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			w := newWorld(t, Options{SkipHistory: true})
			w.OnNote("PAUSE", func(Note) bool {
				testutil.WaitUntil(time.Now().Add(30 * time.Second))
				return true
			})
			w.write("old", "older")
			w.Follow(w.a)
			w.requireEvents("")
			w.write("first")
			w.requireEvents("first")

			interrupt(w)
			w.brokers.On(nil)
			pass(40 * time.Second)
			w.write("second")
			w.requireEvents("second")
		})
	}
}
