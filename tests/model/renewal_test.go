package model

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// With "world forgetful", RocketMQ's brokers delete their old messages once per second.
//
// A fault of a few seconds is a large part of so short a period, but stands for one that is short
// beside three days. The period therefore does not pass while the cluster is disturbed, so that no
// fault excuses a loss.

const (
	// retentionPeriod is what the nodes assume for fileReservedTime=0.
	retentionPeriod = time.Minute

	defaultTopic, sessionTopic = "MQTT_DEFAULT", "MQTT_SYS_SESSION"
	codeBrokerConfig           = 26
)

// forgetting is the state of RocketMQ's retention.
type forgetting struct {
	undisturbed   []instant    // the seconds that have counted toward the period
	deletedBefore atomic.Int64 // Unix milliseconds
	trap          atomic.Pointer[trap]
}

// A trap catches the next write of a renewal to a RocketMQ topic.
type trap struct {
	topic  string
	delay  time.Duration
	sprung func(*testkit.FakeBroker)
}

func (f *forgetting) intercept(b *testkit.FakeBroker, r *remotingtest.Request) (handled bool) {
	if r.Code == codeBrokerConfig {
		r.Reply(0, "", nil, []byte("fileReservedTime=0\nflushDiskType=SYNC_FLUSH\n"))
		return true
	}

	t := f.trap.Load()
	if t == nil || r.Fields["b"] != t.topic || !namesCarrier(append([]byte(r.Fields["i"]), r.Body...)) || !f.trap.CompareAndSwap(t, nil) {
		return false
	}
	t.sprung(b)
	time.AfterFunc(t.delay, func() { b.Handle(r) })
	return true
}

func namesCarrier(data []byte) bool { return bytes.Contains(data, []byte(store.ReservedLevel)) }

// deleteOldMessages is called once per second.
func (b *broker) deleteOldMessages() {
	now := b.w.now()
	if b.rocketmq == nil || b.disturbed(at(now)) {
		return
	}
	f := &b.rocketmq.forgetting
	f.undisturbed = append(f.undisturbed, now)
	if len(f.undisturbed) <= int(retentionPeriod/time.Second) {
		return
	}

	before := b.w.began.Add(f.undisturbed[0])
	b.deletions, f.undisturbed = append(b.deletions, span{f.undisturbed[0], now}), f.undisturbed[1:]
	f.deletedBefore.Store(before.UnixMilli())
	for _, target := range b.rocketmq.cluster.Brokers {
		target.Expire(before)
	}
}

// awaitCopy returns in the middle of the next renewal that has messages to store.
func (b *broker) awaitCopy(s step) {
	w := b.w
	if !b.clustered || !w.setup.has("forgetful") || (s.has("record") && !w.setup.has("spread")) {
		w.skip("the world lacks the option nodes, forgetful or spread")
		return
	}

	var target atomic.Pointer[testkit.FakeBroker]
	t := &trap{topic: defaultTopic, delay: time.Duration(s.number("lateMs")) * time.Millisecond, sprung: func(fake *testkit.FakeBroker) {
		target.Store(fake)
		syncutil.Wake(w.host.Readable)
	}}
	if s.has("record") {
		t.topic = sessionTopic
	}
	b.rocketmq.forgetting.trap.Store(t)
	defer b.rocketmq.forgetting.trap.Store(nil)
	if !w.runUntil(retentionPeriod*3/4, func() bool { return target.Load() != nil }) {
		w.skip("no backlog was copied")
		return
	}

	late := (span{w.now(), w.now() + t.delay})
	if t.delay > 0 { // the node's other writes wait too
		b.faults, b.outages = append(b.faults, late), append(b.outages, late)
	}
	w.sleep(time.Duration(s.number("afterMs")) * time.Millisecond)
	if s.number("lose") > 0 {
		b.loseCopies(target.Load(), s.number("lose"))
	}
}

// loseCopies makes a broker lose up to n carriers that it has just stored, and no other message.
func (b *broker) loseCopies(target *testkit.FakeBroker, n int) {
	oldest := time.Now().Add(-time.Second / 2)
	target.Mu.Lock()
	for _, m := range target.Log[defaultTopic+"/0"] {
		if !namesCarrier([]byte(m.Topic)) && m.At >= oldest.UnixMilli() {
			oldest = time.UnixMilli(m.At + 1)
		}
	}
	target.Mu.Unlock()

	target.LoseTail(defaultTopic, n, oldest)
	b.w.record(&b.faults, &b.outages, &b.unreachable, &b.truncations)()
}

// A warning says that RocketMQ is going to delete pending messages.
type warning struct {
	problem
	at instant
}

// warningLog collects the warnings of all nodes. They are logged when the problem BacklogExpiring
// is raised, and unlike a diagnosis, the log cannot miss one.
type warningLog struct {
	mu  sync.Mutex
	all []warning
}

func (l *warningLog) list() []warning {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// warningHandler adds to the world's warningLog, and passes all records on.
type warningHandler struct {
	slog.Handler
	w *world
}

// Enabled implements slog.Handler.
func (h warningHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

// Handle implements slog.Handler.
func (h warningHandler) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if r.Message == "RocketMQ is going to delete pending messages" && a.Key == "detail" {
			h.w.warnings.mu.Lock()
			h.w.warnings.all = append(h.w.warnings.all, warning{problem{Name: "BacklogExpiring", Text: a.Value.String()}, h.w.now()})
			h.w.warnings.mu.Unlock()
		}
	}
	return h.Handler.Handle(ctx, r)
}
