package retire_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Samples of the stored formats. Never change them; see docs/design/formats.md.
const (
	sampleLayout4 = `{"topic":"MQTT_SYS_SESSION","queues":["b/0"],"settled":true}`
	sampleLayout5 = `{"topic":"MQTT_SYS_SESSION","queues":["x/0","a broker was retired, so this node must be upgraded"],"settled":true,` +
		`"moves":{"0":[{"to":"b","offset":99,"time":946684800000,"key":"K","complete":true}]},"retired":{"x":1}}`
	sampleSeal     = "\x14" + `{"to":"c","after":0}`
	sampleQuestion = `{"id":7,"nodes":[%d],"broker":"y","to":"b"}`
	sampleAnswer   = `{"id":7,"node":%d,"error":"the name servers list no such broker: \"y\""}`
)

func put(b *broker, queue, tag, body string, at time.Time) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	props := fmt.Appendf(nil, "UNIQ_KEY\x01K%d\x02TAGS\x01%s\x02", len(b.Log[queue]), tag)
	b.Log[queue] = append(b.Log[queue], testkit.Sent{Raw: message.BatchEntry{Body: []byte(body), Properties: props}, At: at.UnixMilli()})
}

func (w *world) awaitMessage(broker, body string) {
	w.t.Helper()
	testutil.Eventually(w.t, broker+" stores "+body, func() bool {
		return slices.ContainsFunc(w.Broker(broker).Appended(), func(m testkit.Sent) bool { return m.Payload == body })
	})
}

func withoutRetained(o *rocketmq.Options) { o.Retained = nil }

// The node starts at the end of the queue, where it sees only a second seal. The clock of the new
// broker is behind.
func TestSampleSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		w.Add("c").Topics["MQTT_SYS_SESSION_MOVED_1"] = 2
		b, sealedAt := w.Broker("b"), time.Now().Add(time.Minute)
		put(b, "MQTT_SYS_SESSION/0", "MQTT_SYS_SEAL", "malformed", sealedAt)
		put(b, "MQTT_SYS_SESSION/0", "MQTT_SYS_SEAL", sampleSeal, sealedAt)
		for range 40 {
			put(b, "MQTT_SYS_SESSION/0", "MQTT_SYS_SKIP", "x", sealedAt)
		}
		put(b, "MQTT_SYS_SESSION/0", "MQTT_SYS_SEAL", "\x18"+`{"to":"loser","after":0}`, sealedAt)
		n := w.start(withoutRetained)
		w.awaitMessage("b", sampleLayout4)
		testutil.Must(t, n.subscribe("client", "t/#"))
		if got := n.SessionLog().Began(); got != sealedAt.UnixMilli() {
			t.Errorf("the first record has the time %d, but the seal has %d", got, sealedAt.UnixMilli())
		}
		w.requireCalm(n)
	})
}

func TestSampleNotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b", "c")
		b := w.Broker("b")
		b.Topics["MQTT_SYS_SESSION_MOVED_1"] = 2
		put(b, "MQTT_SYS_TOPIC/0", "MQTT_SYS_LAYOUT", sampleLayout5, time.Now())
		n := w.start(withoutRetained)
		w.awaitMessage("c", sampleLayout5)
		w.reach(n, "x", "", retire.Safe)
		if next, _ := n.SessionLog().Next(0); next <= 100 {
			t.Errorf("the session log continues at %d", next)
		}
		put(b, "MQTT_SYS_TOPIC/0", "MQTT_SYS_RETIRE_QUESTION", fmt.Sprintf(sampleQuestion, n.SessionLog().Self()), time.Now())
		w.awaitMessage("b", fmt.Sprintf(sampleAnswer, n.SessionLog().Self()))
	})
}
