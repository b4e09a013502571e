package admin_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/agreement"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// startComparing starts a node on which twelve keys have the given value.
func startComparing(t *testing.T, channel store.Channel, id uint64, value string) *admintest.Node {
	values := map[string]string{}
	for _, key := range "abcdefghijkl" {
		values[string(key)] = value
	}
	return startSharing(t, channel, id, admin.SharedSettings{Settings: agreement.NewSettings(values), DrainTime: time.Minute})
}

func startSharing(t *testing.T, channel store.Channel, id uint64, shared admin.SharedSettings) *admintest.Node {
	return admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
		admintest.JoinCluster(o, channel, id)
		o.Cluster.SharedSettings = func() admin.SharedSettings { return shared }
	}})
}

func TestSettingsAreFetchedOncePerDigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peerstest.Network
		for i, step := range []struct {
			value   string
			answers int
		}{{"old", 0}, {"old", 0}, {"new", 3}, {"new", 4}} {
			startComparing(t, &network, uint64(i+1), step.value)
			time.Sleep(20 * time.Second)

			answers := 0
			for _, frame := range network.Frames() {
				answers += strings.Count(peerstest.Text(frame), `"values"`)
			}
			if answers != step.answers {
				t.Fatalf("%d nodes have sent their values %d times, want %d", i+1, answers, step.answers)
			}
		}
	})
}

// recoveringChannel passes announcements, but its error prevents requests until a given time.
type recoveringChannel struct {
	store.Channel
	at time.Time
}

func (c recoveringChannel) Err() error {
	if time.Now().Before(c.at) {
		return errors.New("unavailable")
	}
	return nil
}

func TestSettingsAreFetchedAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peerstest.Network
		a := startComparing(t, recoveringChannel{&network, time.Now().Add(11 * time.Second)}, 1, "old")
		startComparing(t, &network, 2, "new")

		for _, want := range []struct {
			after                          time.Duration
			missing, differences, problems int
		}{
			{10 * time.Second, 1, 0, 0},
			{10 * time.Second, 0, 12, 0},
			{5 * time.Minute, 0, 12, 0},
			{time.Minute, 0, 12, 6}, // drainTime has passed too
		} {
			time.Sleep(want.after)
			got, problems := a.Admin().Cluster().Comparison(), 0
			for _, p := range a.Overview().Problems {
				if p.Is(health.SettingsDiffer) {
					problems++
				}
			}
			if len(got.Coverage.Missing) != want.missing || len(got.Differences) != want.differences || problems != want.problems {
				t.Fatalf("%d differences, %d problems and the note %q, want %+v", len(got.Differences), problems, got.Note(), want)
			}
		}
	})
}

func TestOlderNodeDiffersOnlyInRequiredKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peerstest.Network
		startComparing(t, &network, 1, "equal")
		values := map[string]string{"a": "equal", "off": "false", "on": "true"}
		n := startSharing(t, &network, 2, admin.SharedSettings{Settings: agreement.NewSettings(values), Required: []string{"a", "on"}})
		time.Sleep(20 * time.Second)

		c := n.Admin().Cluster().Comparison()
		if d := c.Differences; !c.Coverage.Complete || len(d) != 1 || d[0].Key != "on" || !strings.Contains(d[0].Summary(), "upgrade") {
			t.Errorf("got %+v", c)
		}
	})
}

func TestChangedDefaultIsComparedWithinItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peerstest.Network
		start := func(id uint64, key, value string) *admin.Cluster {
			n := startSharing(t, &network, id, admin.SharedSettings{Settings: agreement.NewSettings(map[string]string{key: value})})
			time.Sleep(20 * time.Second)
			return n.Admin().Cluster()
		}
		old, upgraded := start(1, "key", "false"), start(2, "key@0.9", "true")
		if d := slices.Concat(old.Comparison().Differences, upgraded.Comparison().Differences); len(d) > 0 {
			t.Errorf("the upgrade caused the differences %+v", d)
		}

		start(3, "key@0.9", "false")
		if d := upgraded.Comparison().Differences; len(d) != 1 || d[0].Key != "key" {
			t.Errorf("got %+v", d)
		}
	})
}
