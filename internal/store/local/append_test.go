package local_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// appendOutcome is everything that a series of appends has caused.
type appendOutcome struct {
	answers                   []string // by token
	delivered, read, retained []store.Record
}

// appendVaried appends ordinary messages with each kind of special one between them.
func appendVaried(t *testing.T, qos byte, write func(*local.Store, answers, ...store.Message)) (o appendOutcome) {
	runPipeline(t, local.Options{MaxRecord: 2000}, func(p *pipeline) {
		var messages []store.Message
		for i, edit := range []func(*store.Message){
			func(*store.Message) {},
			func(m *store.Message) { m.Expires, m.Forward = 1<<50, []byte{1, 1} },
			func(m *store.Message) { m.Retain = true },
			func(m *store.Message) { m.Payload = make([]byte, 3000) },
			// This will does not exist, so nothing may be stored.
			func(m *store.Message) { m.Will, m.Client, m.WillID = true, "gate", 1 },
			func(m *store.Message) { m.Topic = carrier.Topic("run", 1) },
		} {
			special := messageFrom("gate", fmt.Sprint("special/", i), qos, "special")
			edit(&special)
			messages = append(messages, messageFrom("gate", "t", qos, "a"), messageFrom("gate", "t", qos, "b"), special)
		}
		done := newAnswers()
		write(p.Store, done, messages...)

		o.answers = make([]string, len(messages))
		for _, a := range done.take() {
			o.answers[a.token] += fmt.Sprint(a.At.Offset, a.Err)
		}
		o.delivered = p.recs
		var readErr, findErr error
		o.read, _, _, readErr = p.Read(store.Position{}, everything(), 1<<20)
		o.retained, _, findErr = p.FindRetained("#", "", nil, 1<<20)
		testutil.Must(t, errors.Join(readErr, findErr))
		for _, rec := range o.read {
			if rec.Order.Time != p.Now().UnixMilli() {
				t.Errorf("offset %d was stored at %d, want %d", rec.Offset, rec.Order.Time, p.Now().UnixMilli())
			}
		}
	})
	return o
}

func TestAppendBatchEqualsAppend(t *testing.T) {
	for qos := range byte(2) {
		want := appendVaried(t, qos, func(s *local.Store, done answers, messages ...store.Message) {
			for i := range messages {
				s.Append(&messages[i], done, uint64(i))
			}
		})
		if got := appendVaried(t, qos, appendAll); !reflect.DeepEqual(got, want) || len(want.retained) != 1 {
			t.Errorf("QoS %d: the batches have caused\n%.20v\nbut single appends\n%.20v", qos, got, want)
		}
	}
}

func TestQoS0FollowsABatch(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		p.BeginBatch()
		appendAll(p.Store, newAnswers(), messageFrom("gate", "state", 1, "a"), messageFrom("gate", "t", 1, "c"))
		appendAll(p.Store, newAnswers(), messageFrom("gate", "t", 0, "d"), messageFrom("gate", "t", 0, "e"))
		p.put("sensor", "state", 0, "b")
		p.expect("")

		p.EndBatch(nil)
		p.expect("a b c d e")
	})
}

// A new subscription skips the search for retained messages if there can be none. That must not be
// the answer while the first one waits for its sync.
func TestFirstRetainedMessageCountsAtOnce(t *testing.T) {
	for name, k := range map[string]struct{ qos, n int }{"QoS 0": {0, 1}, "QoS 1": {1, 1}, "batch": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, local.Options{}, func(p *pipeline) {
				p.block(logSync)
				for _, name := range []string{"t", "state"} {
					m := messageFrom("gate", name, byte(k.qos), "on")
					appendAll(p.Store, newAnswers(), []store.Message{m, m}[:k.n]...)
					if got := p.MayHaveRetained(); got != m.Retain {
						p.Errorf("MayHaveRetained is %v after a message to %q", got, name)
					}
				}
			})
		})
	}
}

// A QoS 0 message needs no disk space unless it is retained. The publisher of a retained one has to
// learn that it was not stored.
func TestQoS0OnAFullDisk(t *testing.T) {
	withDeliveries(t, local.Options{DiskReserve: 2 << 30}, func(d *deliveries) {
		done := newAnswers()
		appendAll(d.Store, done, messageFrom("gate", "t", 0, "a"), messageFrom("gate", "state", 0, "b"))
		if got := done.take(); len(got) != 2 || got[0].Err != nil || !errors.Is(got[1].Err, store.ErrFull) {
			d.Errorf("the answers are %v", got)
		}
		d.expect("a")
	})
}

// A length that does not fit into its field would make the record decode as a different message.
func TestOversizedFieldsAreRefused(t *testing.T) {
	withPipeline(t, local.Options{MaxRecord: 100 << 10}, func(p *pipeline) {
		long := strings.Repeat("x", 1<<16)
		_, topicErr := publish(p.Store, &store.Message{Topic: long, QoS: 1})
		_, clientErr := publish(p.Store, &store.Message{Topic: "t", QoS: 2, Client: long, PacketID: 1})
		will := &store.Will{ID: 1, Topic: "t", Payload: make([]byte, 100<<10)}
		changeErr := change(p.Store, &store.Change{Kind: store.Connect, Client: "c", Will: will})
		for name, err := range map[string]error{"topic": topicErr, "client ID": clientErr, "change": changeErr} {
			if !errors.Is(err, store.ErrTooLarge) {
				p.Errorf("the oversized %s got the answer %v", name, err)
			}
		}
	})
}

// A deferred checkpoint replaces the previous one, and completes nothing. Any other change would be
// lost that way.
func TestOnlyUnawaitedCheckpointsAreDeferred(t *testing.T) {
	withPipeline(t, local.Options{CheckpointDelay: time.Minute}, func(p *pipeline) {
		p.Change(&store.Change{Kind: store.Connect, Client: "c"}, nil, 0)
		synctest.Wait()
		if s, err := p.Load("c"); s == nil {
			p.Errorf("the session is not stored: %v", err)
		}

		done := newAnswers()
		p.Change(&store.Change{Kind: store.Checkpoint}, done, 0)
		if got := done.take(); len(got) != 1 || got[0].Err != nil {
			p.Errorf("the checkpoint got the answers %v", got)
		}
	})
}

// Operators see which messages were wills. A delayed message or an event is only stored as one.
func TestOnlyWillsOfClientsAreMarked(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		for id, want := range map[string]bool{"c": true, store.EventPrefix + "c": false} {
			for qos := range byte(2) {
				will := &store.Will{ID: 1 + uint64(qos), Topic: "t", QoS: qos}
				testutil.Must(p.T, change(p.Store, &store.Change{Kind: store.Connect, Client: id, Will: will}))
				m := store.Message{Topic: "t", QoS: qos, Payload: []byte("a"), Will: true, Client: id, WillID: will.ID}
				_, err := publish(p.Store, &m)
				testutil.Must(p.T, err)
				p.put("gate", "t", qos, "b")
				if got := p.expect("a b"); len(got) == 2 && (got[0].Will != want || got[1].Will) {
					p.Errorf("%q, QoS %d: the will has the mark %v, and the other message %v", id, qos, got[0].Will, got[1].Will)
				}
			}
		}
	})
}
