package metrics

import (
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// notMetrics lists the statistics that only the API shows, or that reach a metric through another
// field of Sources.
var notMetrics = []string{
	".Clients.Persistent", ".Store.Failed", ".Bridges.Since", ".Bridges.Rate", ".Bridges.SetAside", ".Bridges.Webhook",
	".Sessions.Commands", ".Clients.Consumers",
	".RocketMQ.Sessions.Skips", // included in SnapshotsLoaded
	".Store.NearlyFull",        // exported as the problem DiskNearlyFull
	".TopicTree.Since", ".TopicTree.MaxBytes", ".TopicTree.TooLong", ".TopicTree.RetainedOmitted", ".TopicTree.RateSeconds",
}

// numberedSources returns sources in which every number is distinct and every boolean is true. It
// also returns the fields that have each value.
func numberedSources() (s Sources, fields map[int64][]string) {
	s.Bridges, fields = []consumer.Status{{Name: "NAME", State: consumer.Connected}}, map[int64][]string{1: {".Bridges.State"}}
	s.Certificates, s.Groups = []Certificate{{Key: "KEY"}}, []Group{{ShareName: "SHARE", ID: "ID"}}
	assignUnique(reflect.ValueOf(&s).Elem(), "", new(int64(1)), func(path string, n int64) { fields[n] = append(fields[n], path) })
	return s, fields
}

func numbered() *Snapshot {
	s, _ := numberedSources()
	return s.Snapshot()
}

// assignUnique sets every number in v to a unique value by incrementing *n. It passes each field's
// path and new value to the callback.
func assignUnique(v reflect.Value, path string, n *int64, each func(path string, n int64)) {
	next := func() int64 { *n++; each(path, *n); return *n }
	switch at := v.Addr().Interface().(type) {
	case *atomic.Int64:
		at.Store(next())
		return
	case *drop.Ledger:
		for why := range drop.BridgeOffline { // each bridge exports its own counts
			switch why {
			case drop.Denied: // the two kinds of denial share a label
				at.DropUnread("", store.Position{}, next()-1, why)
			case drop.DeniedByServer:
				at.DropUnread("", store.Position{}, 1, why)
			default:
				at.DropUnread("", store.Position{}, next(), why)
			}
		}
		return
	case *time.Time:
		*at = time.Unix(next(), 0)
		return
	case *local.Histogram:
		*at = local.Histogram{Bounds: []float64{1}, Counts: []uint64{0, 1}, Sum: float64(next())}
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			f, field := v.Type().Field(i), v.Field(i)
			// an embedded struct may be unexported even though its fields are exported
			if f.Anonymous {
				field = reflect.NewAt(f.Type, field.Addr().UnsafePointer()).Elem()
			}
			if f.Name != "_" && !slices.Contains(notMetrics, path+"."+f.Name) {
				assignUnique(field, path+"."+f.Name, n, each)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		assignUnique(v.Elem(), path, n, each)
	case reflect.String:
	case reflect.Array, reflect.Slice:
		for i := range v.Len() {
			assignUnique(v.Index(i), path, n, each)
		}
	case reflect.Int, reflect.Int64:
		v.SetInt(next())
	case reflect.Uint64:
		v.SetUint(uint64(next()))
	case reflect.Bool:
		v.SetBool(true)
		each(path, 1)
	default:
		panic(path)
	}
}

// Every counter of every component is exported exactly once. This catches a new counter that has no
// metric.
func TestEveryCounterIsExported(t *testing.T) {
	s, fields := numberedSources()
	times := map[int64]int{}
	for _, f := range ours(gather(t, s.Snapshot())) {
		for _, m := range f.Metric {
			if f.GetName() != namespace+"_build_info" {
				times[int64(value(m))]++
			}
		}
	}
	for n, paths := range fields {
		if times[n] != len(paths) {
			t.Errorf("%v: exported %d times", paths, times[n])
		}
	}
}

// A new reason must not be left out of the totals that the console shows.
func TestTotalsIncludeEveryReason(t *testing.T) {
	var stats session.Stats
	before := Sources{Sessions: &stats}.Snapshot()
	for i := range stats.Rejected {
		stats.Rejected[i].Store(1)
	}
	for why := range drop.BridgeOffline {
		stats.Dropped.DropUnread("", store.Position{}, 1, why)
	}
	s := Sources{Sessions: &stats}.Snapshot()
	if got := s.Value("publishes_refused_total"); got != int64(len(stats.Rejected)) {
		t.Errorf("refused publishes: got %d, want %d", got, len(stats.Rejected))
	}
	excluded := []drop.Reason{drop.NotRetained, drop.Denied, drop.DeniedByServer, drop.Deleted}
	if want := int64(drop.BridgeOffline) - int64(len(excluded)); s.MessagesDropped() != want {
		t.Errorf("dropped messages: got %d, want %d", s.MessagesDropped(), want)
	}
	if before.MessagesDropped() != 0 {
		t.Error("an earlier snapshot has changed")
	}
}

func TestValueRejectsMisspellings(t *testing.T) {
	for _, words := range [][]string{{"connects"}, {"messages_dropped_total", "ful"}} {
		t.Run(words[0], func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Errorf("%q was accepted", words)
				}
			}()
			numbered().Value(words[0], words[1:]...)
		})
	}
}
