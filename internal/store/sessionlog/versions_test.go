package sessionlog

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// otherNode is the ID of a node whose records a test writes by hand.
const otherNode = 1000

// appendHeartbeat appends the first heartbeat of otherNode, which started to read at origin.
// Version 0 stands for a heartbeat that announces none.
func (w *world) appendHeartbeat(q int, version store.Version, origin int64) {
	w.appendHeartbeatOf(otherNode, q, version, origin)
}

func (w *world) appendHeartbeatOf(node uint64, q int, version store.Version, origin int64) {
	body := view.AppendPositions(nil, nil)
	if version != 0 {
		body = binary.AppendVarint(body, int64(version))
	}
	if version.Supports(store.FeatureSnapshots) {
		body = (&announcement{latest: none}).append(body)
	}
	r := record{kind: kindHeartbeat, node: node, seq: 1, base: none, baseTime: origin, key: nodeKey(node), body: body}
	w.append(q, r.append(nil))
}

// appendLeave appends the fence with which otherNode shuts down.
func (w *world) appendLeave(q int) {
	w.append(q, (&record{kind: kindFence, node: otherNode, base: none, key: nodeKey(otherNode)}).append(nil))
}

// The versions are those that the released binaries announce, so never change a row.
func TestFeaturesBesideEachRelease(t *testing.T) {
	added := map[string][]store.Feature{
		"0.2": {
			store.FeatureCorrections, store.FeatureTrimmedFences, store.FeatureRepeatedFences, store.FeatureStateRequests,
			store.FeatureSecondBases,
		},
		"0.3": {store.FeatureSnapshots, store.FeatureDelayed, store.FeatureImports},
		"0.4": {store.FeatureOrderedGroups, store.FeatureEventWills},
		"0.5": {store.FeatureMoves, store.FeatureUsers},
		"0.6": {store.FeatureQuotas, store.FeatureChannel},
	}
	for release, version := range map[string]store.Version{"0.1": 0, "0.2": 5, "0.3": 6, "0.4": 7, "0.5": 8, "0.6": 9, "0.7": 9} {
		t.Run(release, func(t *testing.T) {
			expect := func(when string, n *node, isGone bool) {
				t.Helper()
				for _, since := range slices.Sorted(maps.Keys(added)) {
					for i, f := range added[since] {
						if got, want := n.c.AllSupport(f), isGone || release >= since; got != want {
							t.Errorf("%s: AllSupport is %t for feature %d of release %s", when, got, i, since)
						}
					}
				}
			}

			// The old node appears in only one queue, and is never declared dead.
			const q = worldQueues - 1
			w := newWorld(t, 1)
			n := w.nodes[0]
			n.c.opts.FenceAfter *= 100
			w.appendHeartbeat(q, version, 0)
			w.settle()
			expect("after its heartbeat", n, false)

			for range firstWindow {
				w.tick()
			}
			w.takeSnapshots(n)
			fresh := w.open(vfs.NewMem())
			for fresh.c.stats.SnapshotsLoaded.Load() == 0 {
				next, _ := fresh.c.Next(q)
				check(t, fresh.c.Read(q, w.log[q][next:next+1], next+1, nil))
			}
			expect("right after loading a snapshot", fresh, false)

			n.stop(t)
			n = w.open(n.fs)
			expect("right after a restart", n, false)

			w.appendLeave(q)
			w.settle()
			expect("after its fence", n, true)
			expect("after its fence, from a snapshot", fresh, true)

			n.stop(t)
			expect("after its fence and a restart", w.open(n.fs), true)
		})
	}
}

// A node may connect a client before its first heartbeat is stored. Its version is then unknown,
// and must not switch any feature off.
func TestNodeWithoutAHeartbeatIsNotOld(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(w.start(vfs.NewMem()), "c")
	w.nodes[1].paused = true
	w.tick()
	if !n.c.AllSupport(store.FeatureQuotas) {
		t.Error("the new node counts as an old one")
	}
}
