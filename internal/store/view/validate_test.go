package view

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

// Validate accepts valid changes and rejects invalid ones.
func TestValidate(t *testing.T) {
	for _, c := range storetest.Changes() {
		if err := Validate(&c); err != nil {
			t.Errorf("a change of kind %d: %v", c.Kind, err)
		}
	}
	one := func(in store.Inflight) []store.Inflight { return []store.Inflight{in} }
	for name, c := range map[string]store.Change{
		"unknown kind":            {Kind: store.Bookmark + 1},
		"client ID too long":      {Kind: store.Connect, Client: long},
		"filter too long":         {Kind: store.Unsubscribe, Subscription: store.Subscription{Filter: long}},
		"Send2 without a message": {Kind: store.Send2},
		"Send2 with packet ID 0":  {Kind: store.Send2, Inflight: one(store.Inflight{QoS: 2})},
		"Send2 with a QoS 1 copy": {Kind: store.Send2, Inflight: []store.Inflight{{PacketID: 1, QoS: 2}, {PacketID: 2, QoS: 1}}},
		"Send2 with QoS 1":        {Kind: store.Send2, Inflight: one(store.Inflight{PacketID: 1, QoS: 1})},
		"group name too long":     {Kind: store.Send2, Inflight: one(store.Inflight{PacketID: 1, QoS: 2, Group: long})},
		"Pubrec with packet ID 0": {Kind: store.Pubrec, Inflight: one(store.Inflight{})},
		"Done2 with packet ID 0":  {Kind: store.Done2, Inflight: one(store.Inflight{})},
		"Progress with a duplicate packet ID": {
			Kind: store.Progress, Inflight: []store.Inflight{{PacketID: 1, QoS: 1}, {PacketID: 1, QoS: 2}},
		},
		"Detach with packet ID 0":  {Kind: store.Detach, Inflight: one(store.Inflight{QoS: 1})},
		"Receive with packet ID 0": {Kind: store.Receive},
		"Bookmark without a queue": {Kind: store.Bookmark},
	} {
		if Validate(&c) == nil {
			t.Errorf("%s: the change was accepted", name)
		}
	}
	if err := Validate(&store.Change{Kind: store.Subscribe, Client: long}); !errors.Is(err, store.ErrTooLarge) {
		t.Errorf("client ID too long: %v, want ErrTooLarge", err)
	}
}
