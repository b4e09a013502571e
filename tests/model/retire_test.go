package model

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// retire follows docs/rocketmq/brokers.md. It records no fault, because clients must not notice it.
func (b *broker) retire(s step) {
	w, cluster := b.w, b.rocketmq.cluster
	if b.rocketmq.hasRetired {
		w.skip("only one broker is in service")
		return
	}
	b.rocketmq.hasRetired = true
	from, to := b.rocketmq.broker(s), b.rocketmq.broker(stepf("retire broker=%d", s.number("broker")+1))

	// These brokers do not let the nodes create topics, so the operator does.
	to.RestoreTopics()
	cluster.Mu.Lock()
	cluster.Topics["MQTT_SYS_SESSION_MOVED_1"], cluster.Topics[retainedTopic+"_MOVED_1"] = 2, 2
	cluster.Mu.Unlock()
	p := b.node(s)
	if state := p.runRetire(from, to); state != "writable" {
		w.abort("failed to retire", "the state of a writable broker is %s", state)
	}

	from.Mu.Lock()
	from.ReadOnly = true
	from.Mu.Unlock()
	state := p.runRetire(from, to)
	if state == "waiting" {
		for _, c := range b.clients() {
			c.resume()
			c.online()
		}
		w.sleep(b.grace())
		state = p.runRetire(from, to)
	}

	switch {
	case state == "safe" && !w.readsOldMessages:
		cluster.Remove(from)
	case state == "writable", s.has("stops"):
		w.abort("failed to retire", "the broker cannot be stopped, and its state is %s", state)
	}
}

// runRetire repeats the request for as long as the retirement proceeds by itself.
func (p *process) runRetire(from, to *testkit.FakeBroker) (state string) {
	const interval, timeout = 3 * time.Second, 2 * time.Minute
	w := p.w
	for deadline := w.now() + timeout; ; w.sleep(interval) {
		body, err := p.api("POST", "/retire", fmt.Appendf(nil, `{"broker":%q,"to":%q}`, from.Name, to.Name))
		w.must("retire", err)
		w.tracef("%s", body)
		var status struct{ State string }
		w.must("decode the retirement", json.Unmarshal(body, &status))
		if status.State != "moving" && status.State != "settling" {
			return status.State
		}
		if w.now() > deadline {
			w.abort("failed to retire", "%s", body)
		}
	}
}

// readsOldMessages reports whether a step needs messages that are no longer pending. A retirement
// does not copy them, so the operator of such a script leaves the retired broker running.
func (s step) readsOldMessages() bool {
	return s.verb() == "rewind" || s.verb() == "ask" || s.text("replay") != ""
}
