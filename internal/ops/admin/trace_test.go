package admin_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Tracing a topic records the steps of each message until the trace is stopped.
func TestTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		sub, pub := n.Connect("sub"), n.Connect("pub")
		pub.Publish("a/b", "before the trace", 1)
		sub.TrySubscribe(1, "a/#")
		if _, err := n.Cluster().StartTrace(t.Context(), admin.AllNodes, "", "a/#", 0); err != nil {
			t.Fatal(err)
		}
		pub.Publish("a/b", "on", 1)
		got, err := n.Cluster().Traces(t.Context(), admin.AllNodes, 10)
		if err != nil || len(got.Rules) != 1 || got.Rules[0].Filter != "a/#" || len(got.Messages) != 1 {
			t.Fatalf("%+v", got)
		}
		m := got.Messages[0]
		if m.Topic != "a/b" || m.From != "pub" || m.Place == "" || m.Steps[0].Kind != "received" || m.Steps[0].Client != "pub" {
			t.Errorf("%+v", m)
		}
		_, _, err = n.Cluster().StopTrace(t.Context(), admin.AllNodes, "", "a/#")
		testutil.Must(t, err)
		pub.Publish("a/b", "after the trace", 1)
		if got, err := n.Cluster().Traces(t.Context(), admin.AllNodes, 10); err != nil || len(got.Rules) != 0 || len(got.Messages) != 1 {
			t.Errorf("%+v", got)
		}
		var e *admin.Error
		if _, err := n.Cluster().StartTrace(t.Context(), admin.AllNodes, "", "a/#/b", 0); !errors.As(err, &e) || e.Kind != admin.Invalid {
			t.Errorf("invalid filter: %v", err)
		}
	})
}
