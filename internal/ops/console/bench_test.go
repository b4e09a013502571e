package console_test

import (
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/console"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startLargeFleet gives each device a user, a persistent session and a topic. A tenth of the
// devices is online, and another tenth is being refused.
func startLargeFleet(b *testing.B, devices int) *admintest.Node {
	// The short intervals of other tests would keep a core busy.
	n := admintest.Start(b, admintest.Options{
		TopicTreeBytes: 160 << 20, Session: func(o *session.Options) { o.Limits = session.Limits{} },
	})
	publisher, stored := n.Connect("publisher"), new(store.WriteGroup)
	var changes []users.Change
	for i := range devices {
		id := fmt.Sprint("pump-", i)
		changes = append(changes, users.Change{Name: id})
		publisher.Publish(fmt.Sprintf("fleet/site-%d/%s/telemetry/state", i%2, id), `{"celsius":21.5}`, 0)
		for _, c := range []store.Change{
			{Kind: store.Connect, Client: id, Principal: id, Expiry: math.MaxUint32},
			{Kind: store.Subscribe, Client: id, Subscription: store.Subscription{Filter: "set/" + id, QoS: 1}},
			{Kind: store.Detach, Client: id, Expiry: math.MaxUint32},
		} {
			n.Store().Change(&c, stored.Add(), 0)
		}
	}
	testutil.Must(b, stored.Wait())
	publisher.Ping()
	for batch := range slices.Chunk(changes, 1000) {
		_, err := n.Admin().SetUsers(b.Context(), batch)
		testutil.Must(b, err)
	}

	for i := 0; i < devices; i += 10 {
		n.Connect(fmt.Sprint("pump-", i), asUser(fmt.Sprint("pump-", i)))
	}
	for i := 1; i < devices; i += 10 {
		id := fmt.Sprint("pump-", i)
		n.History().OnReport(&session.Report{
			What: session.ReportRefused, Client: id, Peer: session.Peer{Addr: netip.MustParseAddrPort("192.0.2.1:1")},
			Error: &mqtt.Error{Code: mqtt.BadUserNameOrPassword, Reason: "wrong password", LogFields: []any{"user", id}},
		})
	}
	return n
}

// BenchmarkPages renders the pages for 100,000 devices. cpu-ms is the most CPU time that the whole
// process has used during one request. The requests are so far apart that none finds a short-lived
// cache filled.
func BenchmarkPages(b *testing.B) {
	n := startLargeFleet(b, 100_000)
	pages := console.New(console.Options{
		Admin: n.Admin(), Access: api.NewAccessControl(nil), Log: slog.New(slog.DiscardHandler),
		DescribeKey: func(string) string { return "" },
	})
	ctx := operator.WithCaller(b.Context(), operator.Caller{Role: operator.Operator})
	for _, path := range []string{
		"/", "/clients", "/clients?state=offline", "/clients?user=pump-99999", "/clients?sort=lag", "/clients?sort=backlog",
		"/client?id=pump-10", "/client?user=pump-99991", "/users", "/users?search=9999", "/users?state=online", "/users?state=refused",
		"/users?state=banned", "/topics", "/topics?filter=fleet/site-1/pump-99999/telemetry/state", "/topics?filter=fleet/unknown",
		"/topics?branch=fleet/site-0/", "/topics?search=pump+state", "/topics?search=missing", "/topics?filter=fleet/%23",
		"/search?search=missing",
		"/activity", "/bridges", "/groups", "/why?user=missing&topic=fleet/unknown", "/docs/?search=the+message",
	} {
		b.Run(path, func(b *testing.B) {
			var most float64
			for b.Loop() {
				b.StopTimer()
				time.Sleep(time.Second)
				runtime.GC()
				w, before := httptest.NewRecorder(), metrics.ReadProcess()
				b.StartTimer()

				pages.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
				most = max(most, metrics.ReadProcess().CPUSeconds-before.CPUSeconds)
				if w.Code >= http.StatusBadRequest {
					b.Fatalf("status %d: %s", w.Code, w.Body)
				}
			}
			b.ReportMetric(1000*most, "cpu-ms")
		})
	}
}
