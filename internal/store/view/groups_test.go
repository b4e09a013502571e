package view

import (
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func expectGroups(t *testing.T, db *pebble.DB, want ...store.Group) {
	t.Helper()
	if got, err := Groups(db); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("groups, error %v:\n got %+v\nwant %+v", err, got, want)
	}
}

// Replace updates the session's group memberships to match the dump. A group that the session stays
// in keeps its progress, even if the session is its only member.
func TestReplaceKeepsGroups(t *testing.T) {
	db := open(t)
	write(
		t, db, 1,
		connectChange("c"), subscribeChange("c", "$share/alone/a", 5), subscribeChange("c", "$share/left/a", 5),
		subscribeChange("c", "$share/ends/a", 5),
		connectChange("d"), subscribeChange("d", "$share/left/a", 6), subscribeChange("d", "$share/new/a", 6),
		qos2Change(store.Send2, 1, 40, "$share/alone/a"), groupProgressChange("$share/alone/a", 50, 30, 40),
	)
	replace(t, db, 2, "c", dumpOf(t, connectChange("c"), subscribeChange("c", "$share/alone/a", 9),
		subscribeChange("c", "$share/new/a", 9), subscribeChange("c", "$share/own/a", 9)))
	expectGroups(
		t, db,
		store.Group{Filter: "$share/new/a", Members: []string{"c", "d"}, Founded: at(6), Cursor: at(6)},
		store.Group{Filter: "$share/own/a", Members: []string{"c"}, Founded: at(9), Cursor: at(9)},
		store.Group{Filter: "$share/left/a", Members: []string{"d"}, Founded: at(5), Cursor: at(5)},
		store.Group{
			Filter: "$share/alone/a", Members: []string{"c"}, Founded: at(5), Cursor: at(50),
			Outstanding: append(at(30), at(40)...), QoS2Started: at(40),
		},
	)
}

// A group's started QoS 2 delivery stays bound to its session, even if the view knows that session
// only from a dump [MQTT-4.8.2-4]. Deliveries that the group has already finished with are not
// recorded again.
func TestReplaceKeepsDeliveriesOfGroups(t *testing.T) {
	changes := []store.Change{
		connectChange("c"), subscribeChange("c", "$share/g/a", 5), qos2Change(store.Send2, 1, 40, "$share/g/a"),
		qos2Change(store.Send2, 2, 70, "$share/g/a"),
		qos2Change(store.Send2, 3, 70, "$share/over"),
	}
	group := store.Group{
		Filter: "$share/g/a", Members: []string{"c"}, Founded: at(5), Cursor: at(5), QoS2Started: append(at(40), at(70)...),
	}
	empty := open(t)
	replace(t, empty, 1, "c", dumpOf(t, changes...))
	expectGroups(t, empty, group)

	passed := open(t)
	write(t, passed, 1, append(changes, groupProgressChange("$share/g/a", 50))...)
	group.Cursor, group.QoS2Started = at(50), at(70)
	replace(t, passed, 2, "c", dumpOf(t, changes...))
	expectGroups(t, passed, group)
}

// groupProgressChange returns a GroupProgress change for a group that started at offset 5.
func groupProgressChange(filter string, to int64, outstanding ...int64) store.Change {
	c := store.Change{Kind: store.GroupProgress, Subscription: store.Subscription{Filter: filter, Start: at(5)}, Cursor: at(to)}
	for _, offset := range outstanding {
		c.Outstanding = append(c.Outstanding, at(offset)...)
	}
	return c
}
