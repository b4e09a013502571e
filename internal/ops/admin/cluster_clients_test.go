package admin

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// After a fence in one queue of the session log, a node has different IDs in different queues.
func TestClientListKnowsNodeByAllItsIDs(t *testing.T) {
	const first, second = 1<<store.RunBits | 7, 2<<store.RunBits | 7
	a := &Admin{opts: Options{History: NewHistory(), Cluster: &ClusterOptions{
		Channel: new(peerstest.Network), PeerID: func() uint64 { return 1 },
		Peers: func() ([]store.NodeRecord, bool) { return []store.NodeRecord{{ID: second}}, true },
	}}}
	a.cluster.local = a

	var entries []ClientEntry
	for selected, stored := range map[uint64]uint64{first: second, second: first} {
		m, err := a.newClientMatcher(&ClientFilter{Node: PeerName(selected)})
		testutil.Must(t, err)
		info := &store.ClientInfo{ConnectedElsewhere: true, Node: stored}
		entry := a.storedEntry(info)
		if m.isNodeGone || !m.matchesStored(&entry, info) {
			t.Errorf("node=%x does not select a client of %x", selected, stored)
		}
		entries = append(entries, entry)
	}

	owners := a.cluster.ownersOf(entries)
	a.cluster.nameNodes(entries, owners)
	if len(owners) != 1 || entries[0].NodeID != PeerName(second) || entries[1].NodeID != PeerName(second) {
		t.Errorf("got the owners %+v for %+v", owners, entries)
	}
}
