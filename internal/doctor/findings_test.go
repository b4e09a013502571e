package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// The codes of RocketMQ's requests.
const (
	getBrokerConfig  = 26
	getBrokerRuntime = 28
	getClusterInfo   = 106
)

// startResponder starts a RocketMQ server that has a fixed response body for each request code.
func startResponder(t *testing.T, bodies map[int32]string) (addr string) {
	return remotingtest.Start(t, func(r *remotingtest.Request) {
		if body, ok := bodies[r.Code]; ok {
			r.Reply(0, "", nil, []byte(body))
		} else {
			r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil)
		}
	}).Addr()
}

func startRejecter(t *testing.T) (addr string) {
	return remotingtest.Start(t, func(r *remotingtest.Request) {
		r.Reply(remoting.CodeNoPermission, "check signature failed", nil, nil)
	}).Addr()
}

// examineNameServers returns the texts of the findings about RocketMQ. The measured times become
// TIME, and names holds further pairs of replacements.
func examineNameServers(t *testing.T, addrs []string, names ...string) (texts []string) {
	cfg := configWithFreePorts(t)
	cfg.Store.Type, cfg.RocketMQ.NameServers, cfg.RocketMQ.Group = config.StoreRocketMQ, addrs, "G"
	measured := regexp.MustCompile(`: [\d.]+m?s,`)
	found := Examine(t.Context(), cfg, endpoint.Credentials{})
	for _, f := range found[:len(found)-1] { // the last one says that the node is not running
		texts = append(texts, strings.NewReplacer(names...).Replace(measured.ReplaceAllString(f.Text, ": TIME,")))
	}
	return texts
}

func expectLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Several name servers list the same brokers.
func TestEachBrokerIsReportedOnce(t *testing.T) {
	t.Parallel()
	risky := startResponder(t, map[int32]string{
		getBrokerRuntime: `{"table":{"brokerVersionDesc":"V5_4_0"}}`,
		getBrokerConfig: "brokerRole=SYNC_MASTER\ninSyncReplicas=2\nslaveTimeout=3000\nfileReservedTime=48\n" +
			"rejectPullConsumerEnable=true\ncoldDataFlowControlEnable=true\n",
	})
	unsynced := startResponder(t, map[int32]string{
		getBrokerRuntime: `{"table":{"brokerVersionDesc":"V5_4_0"}}`,
		getBrokerConfig:  "brokerRole=ASYNC_MASTER\nflushDiskType=ASYNC_FLUSH\nfileReservedTime=6\n",
	})
	silent, rejecter := porttest.Addr(t), startRejecter(t)
	examine := func(masters ...string) []string {
		var entries []string
		for i, addr := range masters {
			entries = append(entries, fmt.Sprintf(`"%c":{"brokerName":"%[1]c","brokerAddrs":{"0":%q}}`, 'a'+i, addr))
		}
		bodies := map[int32]string{getClusterInfo: `{"brokerAddrTable":{` + strings.Join(entries, ",") + `}}`}
		first, second := startResponder(t, bodies), startResponder(t, bodies)
		return examineNameServers(t, []string{first, second},
			first, "FIRST", second, "SECOND", risky, "RISKY", unsynced, "UNSYNCED", silent, "SILENT", rejecter, "REJECTER")
	}

	expectLines(t, examine(risky, unsynced),
		"name server FIRST: TIME, 2 brokers",
		"broker a at RISKY: TIME, RocketMQ V5_4_0",
		"broker a has slaveTimeout=3000: each write can take 3s while a slave is lost",
		"broker b at UNSYNCED: TIME, RocketMQ V5_4_0",
		"broker b has flushDiskType=ASYNC_FLUSH: a power loss can lose acknowledged messages",
		"broker b has fileReservedTime=6: groups, bridges and webhooks lose messages that wait for longer, "+
			"and so do devices while no node is running",
		"broker a rejects all pulls of group G",
		"broker a has coldDataFlowControlEnable=true: group G reads old messages slowly",
		"name server SECOND: TIME, 2 brokers")
	expectLines(t, examine("", silent, rejecter),
		"RocketMQ does not accept the account address=REJECTER",
		"name server FIRST: TIME, 3 brokers",
		"broker a has no master, so it accepts no messages",
		"broker b registered the address SILENT, which does not answer: connection refused",
		"broker c at REJECTER does not report its status: broker runtime info: REJECTER responded with code 16: check signature failed",
		"name server SECOND: TIME, 3 brokers")
	expectLines(t, examine(),
		"name server FIRST: TIME, 0 brokers",
		"no broker is registered with the RocketMQ name servers",
		"name server SECOND: TIME, 0 brokers")
}

func TestEachRejectionIsReported(t *testing.T) {
	t.Parallel()
	first, second := startRejecter(t), startRejecter(t)
	expectLines(t, examineNameServers(t, []string{first, second}, first, "FIRST", second, "SECOND"),
		"RocketMQ does not accept the account address=FIRST",
		"name server FIRST does not answer: check signature failed",
		"RocketMQ does not accept the account address=SECOND",
		"name server SECOND does not answer: check signature failed")
}

// Two listeners and the running node all report the same certificate file.
func TestCertificateIsReportedOnce(t *testing.T) {
	t.Parallel()
	set := expiredCertificate(t)
	set = append(set, "listener.t.port=0", "listener.t.certFile="+strings.TrimPrefix(set[2], "sslServerCertFile="),
		"listener.t.keyFile="+strings.TrimPrefix(set[3], "sslServerKeyFile="))
	cfg := configWithFreePorts(t, set...)
	runUntilHealthy(t, cfg, "/readyz")
	if said := doctorReport(t, cfg, endpoint.Credentials{}); strings.Count(said, "[CertificateExpired]") != 1 {
		t.Errorf("want one finding about the certificate, got\n%s", said)
	}

	// The node still serves the previous certificate.
	renewed := configWithFreePorts(t, append(expiredCertificate(t), "dataDir="+cfg.Store.DataDir, "exporterPort=off")...)
	if said := doctorReport(t, renewed, endpoint.Credentials{}); strings.Count(said, "[CertificateExpired]") != 2 {
		t.Errorf("want a finding about each certificate, got\n%s", said)
	}
}

// A node that is starting has no API socket yet.
func TestProblemsFromReadyz(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{http.StatusOK, "ok\nthe disk is slow: 3s; check it; or wait\nno hint", `the disk is slow: 3s|check it; or wait|false no hint||false`},
		{http.StatusServiceUnavailable, "starting: down address=a err=dial: EOF; start it\nmore", "starting: down address=a|start it|true"},
	} {
		exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.body, c.status) }))
		_, port, _ := net.SplitHostPort(exporter.Listener.Addr().String())
		problems, _ := newLocalNode(configWithFreePorts(t, "exporterPort="+port)).readiness(t.Context())
		exporter.Close()

		var got []string
		for _, p := range problems {
			got = append(got, fmt.Sprintf("%s|%s|%t", p.Text, p.Hint, p.Critical))
		}
		expectLines(t, []string{strings.Join(got, " ")}, c.want)
	}
}

func TestFindingsMergeByKeyNotByWording(t *testing.T) {
	var texts []string
	for _, f := range firstOfEachKey([]Finding{
		{Key: "a", Text: "broker: 1ms"}, {Key: "b", Text: "broker: 2ms"}, {Key: "a", Text: "reworded"}, {Text: "x"}, {Text: "x"},
	}) {
		texts = append(texts, f.Text)
	}
	expectLines(t, texts, "broker: 1ms", "broker: 2ms", "x", "x")
}
