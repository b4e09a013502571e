package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// judge is a Judge that refuses what begins with one of its words, and everybody's will and message alike.
type judge struct {
	mu     sync.Mutex
	no     []string
	silent bool
	away   bool
	asked  []string
	hold   chan struct{} // not nil: answers wait for it
	until  time.Duration
}

func (j *judge) Name() string { return "http://judge/acl" }

func (j *judge) Judge(ctx context.Context, q *auth.Question) (auth.Opinion, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.asked = append(j.asked, fmt.Sprintf("%s %s %d %s", q.Client.ClientID, q.Client.Username, q.Action, q.Topic))
	if hold := j.hold; hold != nil {
		j.mu.Unlock()
		select {
		case <-hold:
		case <-ctx.Done():
		}
		j.mu.Lock()
	}
	if j.away || ctx.Err() != nil {
		return auth.Opinion{Allowed: true}, errors.New("no answer")
	}
	for _, word := range j.no {
		if q.Client.Username != "all" && strings.HasPrefix(q.Topic, word) {
			return auth.Opinion{}, nil
		}
	}
	return auth.Opinion{Allowed: !j.silent, Silent: j.silent, Until: time.Now().Add(j.until)}, nil
}

func (j *judge) say(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
}

func (j *judge) took() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	all := j.asked
	j.asked = nil
	return all
}

func judgedBy(j auth.Judge) func(*broker) { return func(b *broker) { b.judge = j } }

// Whatever way a message comes, a client gets it while the judge lets it read the filter, and does not from when it was asked and refused: also while it is connected.
func TestDeliveriesNeedTheJudge(t *testing.T) {
	all := []string{"+", "$SYS", "/+"}
	for _, w := range ways() {
		for _, c := range []struct {
			name          string
			before, after []string
		}{{"allowed", nil, nil}, {"denied", all, all}, {"withdrawn", nil, all}} {
			if c.before != nil && (strings.HasPrefix(w.name, "sent over") || strings.HasSuffix(w.name, "late")) {
				continue // nothing was sent, or there is no subscription
			}
			t.Run(w.name+", "+c.name, func(t *testing.T) {
				t.Parallel()
				j := &judge{no: c.before}
				b := newBroker(t, meta, withP2P, judgedBy(j))
				cl := w.send(b, w.topics, func() {
					j.say(func() { j.no = c.after })
					b.m.judgeDue(true)
				})
				if c.after == nil {
					cl.gets(w.topics[:]...)
				} else {
					cl.gets()
				}
			})
		}
	}
}

// A publish needs the yes of the rules and of the judge. One that cannot be asked lets nothing through, and no client believes that its message was taken.
func TestPublishNeedsTheJudge(t *testing.T) {
	j := &judge{no: []string{"no"}, until: time.Hour}
	log := &lines{}
	b := newBroker(t, meta, judgedBy(j), ruled(rulesOf(t, "user me", "topic write ok", "topic write no")), logTo(log))
	watch, _ := b.connect(mqtt.V5, "watch", as("all"))
	watch.subscribe("#", 1)
	me, _ := b.connect(mqtt.V5, "me", as("me"))
	j.took()
	me.send("ok", "1", 1)
	me.send("ok", "2", 1)
	me.publish("other", "", 1, 1) // the rules refuse it: nobody is asked
	me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
	log.take()
	me.publish("no", "", 1, 1)
	me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
	log.wantLine(t, `msg="publish refused" reason="the client may not publish to this topic" client=me user=me`, "topic=no", "rule=http://judge/acl")
	if asked := strings.Join(j.took(), ", "); asked != "me me 1 ok, me me 1 no" {
		t.Errorf("asked %s", asked)
	}
	watch.gets("ok", "ok")

	j.say(func() { j.away = true })
	me.publish("ok", "", 1, 2, func(p *mqtt.Publish) { p.Retain = false })
	me.wantAck(mqtt.PUBACK, 2, mqtt.Success) // the answer from before holds
	watch.gets("ok")
	log.take()
	me.publish("no", "", 1, 3)
	me.wantAck(mqtt.PUBACK, 3, mqtt.ImplementationSpecific)
	log.wantLine(t, `msg="publish refused" reason="the permission server cannot be asked" client=me`, "topic=no", `err="no answer"`)
	me.publish("no", "", 0, 0)
	me.publish("no", "", 2, 4)
	me.wantAck(mqtt.PUBREC, 4, mqtt.ImplementationSpecific)
	j.say(func() { j.away = false })
	old, _ := b.connect(mqtt.V311, "old", as("me"))
	j.say(func() { j.away = true })
	old.publish("ok", "", 1, 1)
	old.wantClosed()
	if _, ack := b.tryConnect(mqtt.V5, "will", as("me"), withWill(0, func(w *mqtt.Will) { w.Topic = []byte("ok") })); ack.Code != mqtt.ServerUnavailable {
		t.Errorf("CONNECT with a will while the judge is away: %v", ack.Code)
	}
	watch.nothing()
}

// A judge that has nothing to say leaves it to the rules, and without any the answer is no. What a login itself allows is asked of nobody.
func TestSilentJudge(t *testing.T) {
	for name, want := range map[string]mqtt.ReasonCode{"rules": mqtt.Success, "none": mqtt.NotAuthorized, "login": mqtt.Success} {
		j := &judge{silent: true}
		b := newBroker(t, judgedBy(j), func(b *broker) {
			switch name {
			case "rules":
				b.rules = rulesOf(t)
			case "login":
				b.auth = bringing{{Allow: true, Actions: acl.Publish | acl.Read, All: true, Where: "token"}}
			}
		})
		me, _ := b.connect(mqtt.V5, "me", as("all"))
		me.publish("a", "", 1, 1)
		me.wantAck(mqtt.PUBACK, 1, want)
		if code := me.subscribe("a", 0); code != want {
			t.Errorf("%s: SUBACK %v, want %v", name, code, want)
		}
		if asked := j.took(); name == "login" && asked != nil {
			t.Errorf("asked %q", asked)
		}
	}
}

// Subscriptions of one SUBSCRIBE are decided each by itself. While the judge is away none begins, and a session with some is not resumed.
func TestSubscribeNeedsTheJudge(t *testing.T) {
	j := &judge{no: []string{"no"}}
	b := newBroker(t, judgedBy(j))
	me, _ := b.connect(mqtt.V5, "me", as("me"), keep)
	filters := []mqtt.SubscribeFilter{{Filter: []byte("a"), QoS: 1}, {Filter: []byte("no/#")}, {Filter: []byte("$share/g/no")}, {Filter: []byte("b")}}
	wantCodes := func(want ...mqtt.ReasonCode) {
		t.Helper()
		me.packet(&mqtt.Subscribe{PacketID: 1, Filters: filters})
		ack := &mqtt.Suback{Type: mqtt.SUBACK}
		me.next(mqtt.SUBACK, ack)
		if !slices.Equal(ack.Codes, want) {
			t.Errorf("SUBACK %v, want %v", ack.Codes, want)
		}
	}
	wantCodes(1, mqtt.NotAuthorized, mqtt.NotAuthorized, 0)
	j.say(func() { j.away = true })
	wantCodes(mqtt.ImplementationSpecific, mqtt.ImplementationSpecific, mqtt.ImplementationSpecific, mqtt.ImplementationSpecific)
	b.m.judgeDue(true) // what was allowed before holds
	pub, _ := b.connect(mqtt.V5, "pub", as("all"))
	j.say(func() { j.away = false })
	pub.send("a", "m", 1)
	me.gets("a")
	me.gone()
	j.say(func() { j.away = true })
	if _, ack := b.tryConnect(mqtt.V5, "me", as("me"), keep); ack.Code != mqtt.ServerUnavailable {
		t.Errorf("CONNACK %v", ack.Code)
	}
	j.say(func() { j.away = false })
	pub.send("a", "m", 1)
	again, ack := b.connect(mqtt.V5, "me", as("me"), keep)
	if !ack.SessionPresent {
		t.Error("the session is gone")
	}
	again.gets("a")
}

// A right that is taken back and given again has the same subscription end and go on; a will whose topic was taken back is not published.
func TestJudgeIsAskedAgain(t *testing.T) {
	j := &judge{}
	log := &lines{}
	b := newBroker(t, meta, judgedBy(j), logTo(log), runningClock, func(b *broker) { b.judgeAgain = 20 * time.Millisecond })
	me, _ := b.connect(mqtt.V5, "me", as("me"), withWill(0, func(w *mqtt.Will) { w.Topic = []byte("a/will") }))
	me.subscribe("a/#", 1)
	pub, _ := b.connect(mqtt.V5, "pub", as("all"))
	pub.subscribe("a/will", 1)
	allowed := func() bool { return len(me.c.authz.may.Load().Refused()) == 0 }
	j.say(func() { j.no = []string{"a"} })
	testutil.Eventually(t, "the right is taken back", func() bool { return !allowed() && me.c.authz.judged.noWill.Load() })
	log.wantLine(t, `msg="subscription refused"`, "filter=a/#", "rule=http://judge/acl")
	pub.send("a/1", "m", 1)
	j.say(func() { j.no = nil })
	testutil.Eventually(t, "the right is given again", func() bool { return allowed() && !me.c.authz.judged.noWill.Load() })
	pub.send("a/2", "m", 1)
	me.gets("a/2")
	j.say(func() { j.no = []string{"a"} })
	testutil.Eventually(t, "the right is taken back", func() bool { return me.c.authz.judged.noWill.Load() })
	me.gone()
	pub.nothing()
}

// Without a time for it, connected clients are asked about again when somebody says so.
func TestJudgeNow(t *testing.T) {
	j := &judge{}
	b := newBroker(t, judgedBy(j))
	me, _ := b.connect(mqtt.V5, "me", as("me"))
	me.subscribe("a", 1)
	j.say(func() { j.no = []string{"a"} })
	b.m.JudgeNow()
	testutil.Eventually(t, "the right is taken back", func() bool { return len(me.c.authz.may.Load().Refused()) == 1 })
}

// While a client waits for an answer others are served, and its end ends the waiting.
func TestWaitingForTheJudge(t *testing.T) {
	j := &judge{}
	b := newBroker(t, judgedBy(j))
	slow, _ := b.connect(mqtt.V5, "slow", as("me"))
	other, _ := b.connect(mqtt.V5, "other", as("me"))
	other.subscribe("a", 1)
	j.say(func() { j.hold = make(chan struct{}) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		slow.publish("a", "m", 1, 1)
	}()
	testutil.Eventually(t, "the judge is asked", func() bool { return len(j.took()) > 0 })
	other.bytes([]byte{0xC0, 0})
	other.next(mqtt.PINGRESP, &pingreq{})
	b.m.RecheckLogins()
	slow.c.end(mqtt.AdministrativeAction, "test")
	<-done
	other.nothing()
}
