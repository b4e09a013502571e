//go:build long

package cluster

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// An operator creates what doctor lists. The fleet then loses nothing when a node is killed, and
// when the proxy or a broker behind it restarts. The presence topics are in defaultTopic.
func TestThroughProxy(t *testing.T) {
	h := rocketmqtest.StartHosted(t)
	set := append(h.Settings(), "staticFirstTopics=up,down")
	followDoctor(t, h, set)
	s := startSiteOn(t, h.Cluster, testutil.Scale(t, 6), set...)
	if log := s.nodes[0].Log(); !strings.Contains(log, "hides the brokers' flush mode") || !strings.Contains(log, "is not known") {
		t.Errorf("the node does not say what it cannot check:\n%s", log)
	}
	s.survive("a node is killed", func() {
		s.nodes[0].Kill()
		testutil.WaitUntil(time.Now().Add(2 * broker.NodeTimeout()))
		s.nodes[0].Start()
	})
	s.survive("the proxy restarts", func() {
		s.setOutage(true)
		testutil.Must(t, h.Proxy.Kill())
		testutil.Must(t, h.Proxy.Start())
	})
	s.survive("a broker restarts", func() {
		s.setOutage(true)
		testutil.Must(t, h.Broker(1).Kill())
		s.awaitDiagnosis(h.Broker(1), true)
		testutil.Must(t, h.Broker(1).Start())
	})
	s.requireFullService()
}

func followDoctor(t *testing.T, h *rocketmqtest.Hosted, set []string) {
	binary, err := broker.Binary()
	testutil.Must(t, err)
	var report string
	await := func(text string, count int, more ...string) {
		t.Helper()
		args := []string{"doctor", "--data-dir", t.TempDir()}
		for _, s := range append(set, more...) {
			args = append(args, "--set", s)
		}
		// The proxy remembers for 20 s that a topic does not exist.
		testutil.Eventually(t, "doctor reports "+text, func() bool {
			// It always fails without a node.
			out, _ := exec.CommandContext(t.Context(), binary, args...).CombinedOutput()
			report = string(out)
			return strings.Count(report, text) == count
		}, func() string { return report })
	}
	await("does not accept the account", 1, "rocketmqSecretKey=wrong")
	await("has to be created", 6)
	await("users cannot be stored", 1)
	t.Log(report)
	for _, m := range regexp.MustCompile(`-t (\S+) -r (\d+)`).FindAllStringSubmatch(report, -1) {
		queues, _ := strconv.Atoi(m[2])
		h.CreateTopic(t, m[1], queues)
	}
	await("group inst1%GID_mqtt has to be created", 1)
	await("has to be created", 1)
	await("users cannot be stored", 0)
	h.CreateGroup(t, regexp.MustCompile(`-g (\S+)`).FindStringSubmatch(report)[1])
	await("@proxy: responds", 2)
}
