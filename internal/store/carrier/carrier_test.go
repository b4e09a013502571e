package carrier_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// log holds records at their offsets.
type log []*store.Message

func (l log) Get(at store.Position) (store.Record, error) {
	if at.Offset < 0 || at.Offset >= int64(len(l)) {
		return store.Record{}, store.ErrExpired
	}
	m := l[at.Offset]
	return store.Record{Position: at, Topic: m.Topic, Payload: m.Payload, Forward: m.Forward, Expires: m.Expires}, nil
}

func FuzzUnwrap(f *testing.F) {
	f.Add("a/b", []byte("\x01\x00"), []byte("payload"), byte(2))
	f.Add("a", []byte{}, []byte{}, byte(0))
	f.Add("a", []byte{}, []byte("\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), byte(1))
	f.Fuzz(func(t *testing.T, name string, forward, payload []byte, qos byte) {
		m := &store.Message{Topic: "t" + name, Forward: forward, Payload: payload, Expires: 7}
		own, d := carrier.Topic("run", 1), carrier.Delivery{QoS: qos % 3, Retain: true}
		l := log{
			carrier.Wrap(carrier.BodiesOf(own), carrier.Delivery{}, m), carrier.Wrap(own, d, m), carrier.Refer(own, d, store.Position{}),
			carrier.Refer(own, d, store.Position{Offset: 1}),
			{Topic: own, Payload: payload},
		}
		for _, offset := range []int64{1, 2} {
			rec, err := carrier.Get(l, store.Position{Offset: offset})
			if err != nil || !rec.Carried || rec.Offset != offset || rec.Topic != m.Topic || rec.QoS != d.QoS || !rec.Retain ||
				rec.Expires != 7 || !bytes.Equal(rec.Forward, forward) || !bytes.Equal(rec.Payload, payload) {
				t.Fatalf("offset %d: %+v, %v", offset, rec, err)
			}
		}
		if _, err := carrier.Get(l, store.Position{Offset: 3}); !errors.Is(err, store.ErrExpired) {
			t.Fatalf("a reference to a record that is not a body: %v", err)
		}
		if rec, err := carrier.Get(l, store.Position{Offset: 4}); err == nil && (rec.Topic == "" || rec.QoS > 2) {
			t.Fatalf("accepted %+v", rec)
		}
	})
}

func FuzzWrapRecord(f *testing.F) {
	f.Add(int64(1_800_000_000_000), uint64(7), "shown/as")
	f.Add(int64(0), uint64(0), "")
	f.Fuzz(func(t *testing.T, stored int64, origin uint64, shownAs string) {
		original := store.Record{Topic: "a/b", Payload: []byte("x"), Origin: origin, Order: store.Order{Time: stored}}
		if shownAs != "" && len(shownAs) < 32_000 { // the limit of RocketMQ's properties
			original.ShownAs = &shownAs
		}
		own := carrier.Topic("run", 1)
		l := log{
			carrier.WrapRecord(carrier.BodiesOf(own), carrier.Delivery{}, &original),
			carrier.WrapRecord(own, carrier.Delivery{QoS: 1}, &original), carrier.Refer(own, carrier.Delivery{QoS: 1}, store.Position{}),
		}
		for _, offset := range []int64{1, 2} {
			rec, err := carrier.Get(l, store.Position{Offset: offset})
			if err != nil || rec.Order.Time != stored || rec.Origin != origin || !reflect.DeepEqual(rec.ShownAs, original.ShownAs) {
				t.Fatalf("offset %d: %+v, %v", offset, rec, err)
			}
		}
	})
}
