//go:build long

package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/doctor"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// testNode is a node that runs on RocketMQ.
type testNode struct {
	exporter string
	*nodetest.Node
}

// startOnRocketMQ starts a node. At the end of the test it stops the node and checks that the
// shutdown succeeds.
func startOnRocketMQ(t *testing.T, namesrv string, set ...string) testNode {
	t.Helper()
	exporter := porttest.Addr(t)
	return testNode{exporter, nodetest.Launch(t, node.RocketMQConfig(t, namesrv, exporter, set...), nodetest.Options{})}
}

func (r testNode) responds(t *testing.T, path string, code int, text string) bool {
	t.Helper()
	c, body := node.Get(t, r.exporter, path)
	return c == code && strings.Contains(body, text)
}

// doctorReport returns one line per finding, starting with its level.
func doctorReport(t *testing.T, cfg *config.Config) string {
	var b strings.Builder
	for _, f := range doctor.Examine(t.Context(), cfg, endpoint.Credentials{}) {
		fmt.Fprintf(&b, "%d %s (%s)\n", f.Level, f.Text, f.Hint)
	}
	return b.String()
}

// The RocketMQ settings take effect: TLS with the configured CA, the credentials and the static
// first-level topics. The brokers' durability appears in the ready line and in the metrics. The
// node is not ready while the RocketMQ broker is unavailable. Without TLS, the name server closes
// the connection and the node keeps waiting for it.
func TestRealRocketMQ(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		SyncFlush: true, TLS: rocketmqtest.TLSEnforcing, ACL: &rocketmqtest.ACL{AccessKey: "proxy", SecretKey: "secret-of-proxy"},
	})
	secure := []string{
		"rocketmqTls=true", "rocketmqCaCertFile=" + c.CA(), "rocketmqAccessKey=proxy", "staticFirstTopics=topicA,iot/devices",
	}

	r := startOnRocketMQ(t, c.Namesrv(), append(secure, "rocketmqSecretKey=secret-of-proxy")...)
	testutil.Eventually(t, "ready", func() bool { return r.responds(t, "/readyz", http.StatusOK, "ok") })
	for _, want := range []string{"namesrv=" + c.Namesrv(), "flushDiskType=SYNC_FLUSH on all brokers"} {
		testutil.Eventually(t, "the log contains "+want, func() bool { return strings.Contains(r.Log(), want) })
	}
	if strings.Contains(r.Log(), "on demand") {
		t.Error("the log says that topics are consumed on demand, although staticFirstTopics is set")
	}
	if !r.responds(t, "/metrics", http.StatusOK, "\nrocketmqtt_store_survives_power_loss 1\n") {
		t.Error("the metrics do not report that messages survive a power loss")
	}
	if !r.responds(t, "/metrics", http.StatusOK, "\nrocketmqtt_rocketmq_unavailable 0\n") {
		t.Error("the metrics do not report RocketMQ as available")
	}

	cfg := node.RocketMQConfig(t, c.Namesrv()+";127.0.0.1:1", r.exporter, append(secure, "rocketmqSecretKey=secret-of-proxy")...)
	if said := doctorReport(t, cfg); !strings.Contains(said, "0 broker broker-a at "+c.Broker(0).Addr) ||
		!strings.Contains(said, "2 name server 127.0.0.1:1 does not answer") {
		t.Errorf("unexpected doctor report:\n%s", said)
	}
	cfg.RocketMQ.SecretKey = "another-secret"
	if said := doctorReport(t, cfg); !strings.HasPrefix(said,
		"2 RocketMQ does not accept the account address="+c.Broker(0).Addr+" (check rocketmqAccessKey") {
		t.Errorf("unexpected doctor report with a wrong secret key:\n%s", said)
	}
	cfg.RocketMQ.SecretKey = "secret-of-proxy"
	if err := c.Broker(0).Kill(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "doctor reports the missing RocketMQ broker",
		func() bool { return strings.Contains(doctorReport(t, cfg), "2 no broker is registered") })
	testutil.Eventually(t, "not ready while the RocketMQ broker is unavailable", func() bool {
		return r.responds(t, "/readyz", http.StatusServiceUnavailable, "not accepting messages: no RocketMQ broker") &&
			r.responds(t, "/metrics", http.StatusOK, "\nrocketmqtt_rocketmq_unavailable 1\n")
	})
	if err := c.Broker(0).Start(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "ready again", func() bool { return r.responds(t, "/readyz", http.StatusOK, "ok") })

	plain := startOnRocketMQ(t, c.Namesrv())
	testutil.Eventually(t, "the node without TLS keeps waiting", func() bool {
		return plain.responds(t, "/readyz", http.StatusServiceUnavailable, "starting: waiting for RocketMQ") &&
			strings.Contains(plain.Log(), "waiting for RocketMQ")
	})
}
