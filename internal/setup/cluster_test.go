package setup

import (
	"os"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The manual tells the operator to uncomment these lines. Until then, no address is trusted.
func TestClusterConfHasTheLoadBalancerKeys(t *testing.T) {
	page, err := os.ReadFile("../../docs/rocketmq/cluster.md")
	testutil.Must(t, err)
	_, block, _ := strings.Cut(string(page), "<!-- trust -->\n```properties\n")
	block, _, _ = strings.Cut(block, "\n```")
	if !strings.Contains(block, "#proxyProtocolTrustedIPs=") {
		t.Fatalf("the manual's lines are %q", block)
	}

	conf := string(serviceConf(Options{NameServers: "namesrv:9876"}))
	for line := range strings.SplitSeq(block, "\n") {
		if !strings.Contains(conf, "\n"+line+"\n") {
			t.Errorf("service.conf lacks the comment %s:\n%s", line, conf)
		}
	}
}
