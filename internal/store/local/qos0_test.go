package local_test

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// deliveries records what the sink receives. The tests delay a sync with Store.BeginBatch.
type deliveries struct {
	*device
	mu   sync.Mutex
	recs []store.Record
}

func withDeliveries(t *testing.T, o local.Options, test func(*deliveries)) {
	t.Helper()
	onDevice(t, 1<<30, o, func(dev *device) {
		d := &deliveries{device: dev}
		d.Start(store.Events{Records: d.record})
		synctest.Wait()
		test(d)
	})
}

func (d *deliveries) record(batch []store.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range batch {
		d.recs = append(d.recs, batch[i].Clone())
	}
}

func (d *deliveries) put(client, name string, qos byte, payload string) {
	m := messageFrom(client, name, qos, payload)
	d.Append(&m, nil, 0)
	clear(m.Payload)
}

// messageFrom returns a message that is retained if its topic is "state".
func messageFrom(client, name string, qos byte, payload string) store.Message {
	return store.Message{
		Topic: name, QoS: qos, Retain: name == "state", Payload: []byte(payload),
		Origin: store.OriginOf(client), Publisher: store.NewPublisher(client, ""),
	}
}

func (d *deliveries) expect(want string) (recs []store.Record) {
	d.Helper()
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	var got []string
	for i := range d.recs {
		got = append(got, strings.TrimSpace(string(d.recs[i].Payload)))
	}
	if strings.Join(got, " ") != want {
		d.Errorf("the sink got %.20q, want %q", got, want)
	}
	recs, d.recs = d.recs, nil
	return recs
}

func TestQoS0FollowsItsPublisher(t *testing.T) {
	withDeliveries(t, local.Options{}, func(d *deliveries) {
		for _, client := range []string{"gate", ""} {
			before := d.syncs()
			d.BeginBatch()
			for i, qos := range []byte{0, 1, 0, 0, 2, 0} {
				d.put(client, "t/"+"abcdef"[i:i+1], qos, "abcdef"[i:i+1])
			}
			d.put("sensor", "t/b", 0, "other")
			d.expect("a other")
			d.EndBatch(nil)
			if recs := d.expect("b c d e f"); len(recs) == 5 && recs[1].PublishedAt() != recs[3].Position {
				d.Errorf("c was published at %v, want %v", recs[1].PublishedAt(), recs[3].Position)
			}
			if syncs := d.syncs() - before; syncs != 1 {
				d.Errorf("%d syncs, want 1", syncs)
			}
		}
	})
}

func TestRetainedValuesOfAllPublishersStayInOrder(t *testing.T) {
	withDeliveries(t, local.Options{}, func(d *deliveries) {
		d.BeginBatch()
		d.put("ann", "t", 1, "a")
		d.put("ann", "state", 0, "b")
		d.put("bob", "state", 0, "c")
		d.put("bob", "t", 0, "d")
		d.put("cat", "state", 1, "e")
		d.put("dan", "state", 0, "f")
		d.expect("")
		d.EndBatch(nil)
		d.expect("a b c d e f")
	})
}

// The first publisher is still on its way to the sink when the second message is durable.
func TestRetainedValueWaitsForSlowPublisher(t *testing.T) {
	for qos := range byte(2) {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			onDevice(t, 1<<30, local.Options{}, func(dev *device) {
				d, resume := &deliveries{device: dev}, make(chan struct{})
				d.Start(store.Events{Records: func(batch []store.Record) {
					if string(batch[0].Payload) == "slow" {
						<-resume
					}
					d.record(batch)
				}})
				go d.put("ann", "state", 0, "slow")
				synctest.Wait()
				d.put("cat", "t", 1, "unrelated")
				d.expect("unrelated")

				d.put("bob", "state", qos, "newer")
				d.expect("")
				close(resume)
				d.expect("slow newer")
			})
		})
	}
}

// A QoS 0 will is delivered only after a sync, during which its topic can get another value.
func TestRetainedWillAgreesWithItsDelivery(t *testing.T) {
	withDeliveries(t, local.Options{}, func(d *deliveries) {
		_, err := d.Connect(&store.Change{Kind: store.Connect, Client: "ann", Will: &store.Will{ID: 1, Topic: "state"}})
		testutil.Must(d.T, err)
		will := messageFrom("ann", "state", 0, "will")
		will.Will, will.Client, will.WillID = true, "ann", 1

		d.BeginBatch()
		go d.Append(&will, nil, 0)
		synctest.Wait()
		d.put("bob", "state", 0, "other")
		d.EndBatch(nil)
		d.expect("other will")
		if recs, _, err := d.FindRetained("state", "", nil, 1); err != nil || len(recs) != 1 || string(recs[0].Payload) != "will" {
			d.Errorf("retained %+v, %v; want the will", recs, err)
		}
	})
}

func TestPublisherWaitsWhenTooMuchIsHeld(t *testing.T) {
	withDeliveries(t, local.Options{}, func(d *deliveries) {
		d.BeginBatch()
		d.put("gate", "t", 1, "a")
		returned := make(chan bool, 3)
		go func() {
			for _, text := range []string{"b", "c", "d"} {
				d.put("gate", "t", 0, text+strings.Repeat(" ", 600<<10))
				returned <- true
			}
		}()
		d.expect("")
		if len(returned) != 1 {
			d.Errorf("%d messages are held, want 1", len(returned))
		}
		d.put("sensor", "t", 0, "other")
		d.EndBatch(nil)
		d.expect("other a b c d")

		// The delivered messages no longer count against the limit.
		d.BeginBatch()
		d.put("gate", "t", 1, "e")
		d.put("gate", "t", 0, "f"+strings.Repeat(" ", 600<<10))
		d.EndBatch(nil)
		d.expect("e f")
	})
}

func TestHeldQoS0EndsTheCommitDelay(t *testing.T) {
	withDeliveries(t, local.Options{CommitDelay: time.Minute}, func(d *deliveries) {
		d.put("gate", "t", 1, "a")
		d.put("sensor", "t", 0, "other")
		d.expect("other")
		d.put("gate", "t", 0, "b")
		d.expect("a b")
	})
}

func TestHeldQoS0WaitsOnlyForItsOwnPublisher(t *testing.T) {
	withPipeline(t, local.Options{}, func(p *pipeline) {
		finishSync := p.block(logSync)
		p.put("ann", "t", 1, "a")
		synctest.Wait()
		p.put("bob", "t", 1, "c")
		p.put("cat", "t", 1, "e")
		p.put("cat", "t", 0, "f")
		p.put("bob", "t", 0, "d")
		p.put("ann", "t", 0, "b")
		p.expect("")

		finishSync()
		p.expect("a b c d e f")
	})
}

// The sink is already busy with the batch that the QoS 0 messages must follow.
func TestQoS0DuringADelivery(t *testing.T) {
	t.Run("needs no further batch", func(t *testing.T) {
		withPipeline(t, local.Options{}, func(p *pipeline) {
			finishDelivery := p.block(slowDelivery)
			p.put("gate", "slow", 1, "a")
			synctest.Wait()
			go p.put("gate", "t", 0, "b")
			p.expect("")

			finishDelivery()
			p.expect("a b")
		})
	})
	t.Run("does not overtake a retained one", func(t *testing.T) {
		withPipeline(t, local.Options{}, func(p *pipeline) {
			finishDelivery := p.block(slowDelivery)
			p.put("gate", "slow", 1, "a")
			synctest.Wait()
			finishSync := p.block(logSync)
			p.put("gate", "state", 0, "b")
			finishDelivery()
			p.expect("a")

			p.put("gate", "t", 0, "c")
			p.expect("")
			finishSync()
			p.expect("b c")
		})
	})
}

func TestQoS0KeepsItsFields(t *testing.T) {
	withDeliveries(t, local.Options{}, func(d *deliveries) {
		d.Start(store.Events{Records: d.record, NextSubscription: func() uint64 { return 42 }})
		send := func() {
			m := messageFrom("gate", "t", 0, "b")
			m.Expires, m.Forward = 1<<50, []byte{1, 1}
			d.Append(&m, nil, 0)
			clear(m.Forward)
		}
		want := store.Record{
			Position: store.Position{Offset: -1}, Topic: "t", Payload: []byte("b"), Expires: 1 << 50, Forward: []byte{1, 1},
			Origin: store.OriginOf("gate"), Publisher: store.NewPublisher("gate", ""),
		}
		send()
		if got := d.expect("b"); !reflect.DeepEqual(got, []store.Record{want}) {
			d.Errorf("got %+v, want %+v", got, want)
		}

		// A held message also says which subscriptions are newer, and must not get it.
		d.BeginBatch()
		d.put("gate", "t", 1, "a")
		send()
		d.EndBatch(nil)
		got := d.expect("a b")
		want.NextSubscription, want.Order.LogOffset = 42, d.Next(0)
		if len(got) == 2 && !reflect.DeepEqual(got[1], want) {
			d.Errorf("got %+v, want %+v", got[1], want)
		}
	})
}
