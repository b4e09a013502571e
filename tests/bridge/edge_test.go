//go:build mosquitto || long

package bridge_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// edge is a broker with the bridge up.
type edge struct {
	*broker.Broker
	t        *testing.T
	console  string
	settings []string
}

func startEdge(t *testing.T, o broker.Options, remote string, settings ...string) *edge {
	e := &edge{t: t, console: porttest.Addr(t)}
	o.Kind, o.Exporter, o.Set = broker.Rocketmqtt, true, append(o.Set, broker.ConsoleAt(e.console))
	for _, s := range append([]string{"address=" + remote, "reconnectMin=50ms", "reconnectMax=200ms"}, settings...) {
		o.Set = append(o.Set, "bridge.up."+s)
	}
	e.Broker, e.settings = broker.Start(t, o), o.Set
	return e
}

func (e *edge) status() admin.Bridge {
	var all []admin.Bridge
	testutil.Must(e.t, json.Unmarshal([]byte(broker.MustCall(e.t, e.console, http.MethodGet, "/bridges", "")), &all))
	return all[0]
}

func (e *edge) awaitState(state string) {
	e.t.Helper()
	testutil.Eventually(e.t, "the bridge is "+state, func() bool { return e.status().State == state }, e.describe)
}

func (e *edge) describe() string { return fmt.Sprintf("%+v", e.status()) }
