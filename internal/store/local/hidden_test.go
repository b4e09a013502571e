package local_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestHiddenSessionIsListedWhileItsWillIsPending(t *testing.T) {
	onDevice(t, 8<<20, local.Options{}, func(d *device) {
		for _, name := range []string{"", "a1", "b1", "c1", "a22", "b22", "c333"} {
			id, will := store.EventPrefix+name, &store.Will{ID: 1, Topic: "events", QoS: 1}
			testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Connect, Client: id, Will: will}))
			testutil.Must(d.T, change(d.Store, &store.Change{Kind: store.Remove, Client: id, WillAt: store.Immediately}))
		}
		prefix := store.EventPrefix + "b"
		found, _, err := d.Clients(&store.ClientQuery{Prefix: prefix, Limit: 8})
		if err != nil || len(found) != 2 || found[0].Client != prefix+"1" || found[1].Client != prefix+"22" {
			d.Errorf("found %+v, error %v", found, err)
		}
	})
}
