package broker

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// AwaitSettled waits until the given nodes, which must be all running nodes of a cluster, know each
// other. A node accepts clients before its first heartbeat. Until its peers have read that
// heartbeat, they know neither the node nor its version.
//
// It waits for heartbeats that arrive after the call, so an earlier run of a node does not count.
// Nodes of released versions are awaited, but not asked, because some of them cannot answer.
func AwaitSettled(t testing.TB, nodes ...*Broker) {
	t.Helper()
	began := time.Now()
	for _, n := range nodes {
		if n.opts.Program != "" || len(nodes) == 1 {
			continue
		}

		var heard int
		var err error
		testutil.Eventually(t, fmt.Sprintf("the node at %s hears from its %d peers", n.TCP, len(nodes)-1), func() bool {
			heard, err = n.countPeersHeardSince(began)
			return err == nil && heard >= len(nodes)-1
		}, func() string { return fmt.Sprintf("it has heard from %d; error: %v", heard, err) })
	}
}

func (b *Broker) countPeersHeardSince(since time.Time) (count int, err error) {
	cmd, err := b.command("nodes")
	if err != nil {
		return 0, err
	}
	cmd.Args = append(cmd.Args, "--json")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}

	var nodes []struct {
		Self  bool
		Seen  time.Time
		State string
	}
	if err := json.Unmarshal(out, &nodes); err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	for _, n := range nodes {
		if !n.Self && n.State != "dead" && n.Seen.After(since) {
			count++
		}
	}
	return count, nil
}
