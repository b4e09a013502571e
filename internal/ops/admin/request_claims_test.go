package admin

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestClaimsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		s, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, RetentionTime: -1, Logger: log})
		testutil.Must(t, err)
		defer func() { testutil.Must(t, s.Close()) }()
		o := &Options{Store: s, Log: log}
		here, there := newClaimLog(o, time.Now), newClaimLog(o, time.Now)
		request := func(name, client string) *call {
			return &call{Request: &Request{Message: Message{ResponseTopic: name}, Client: client, Timeout: time.Second}}
		}
		expect := func(name, client string, want error) {
			t.Helper()
			if err := here.acquire(t.Context(), here.newClaim(request(name, client)), name); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		overtaken := there.newClaim(request("b", ""))
		testutil.Must(t, there.release(overtaken))
		testutil.Must(t, there.acquire(t.Context(), overtaken, "b"))
		testutil.Must(t, there.acquire(t.Context(), there.newClaim(request("a", "lamp")), "a"))
		expect("b", "", nil)
		expect("a", "fan", nil)
		expect("a", "lamp", errClaimed)
		expect("a", "", errClaimed)
		time.Sleep(claimTimeout + 2*time.Second) // the other node has died
		expect("a", "", nil)
		if len(here.others) > 0 {
			t.Errorf("claims remain: %v", here.others)
		}
	})
}

// stalledLog is a log whose reads make no progress.
type stalledLog struct{ store.Log }

func (stalledLog) Read(from store.Position, _ *store.Query, _ int) ([]store.Record, int64, int64, error) {
	return nil, from.Offset, 0, nil
}

// A node that could not read all claims says so, and reads them for its next request.
func TestClaimsWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		s, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, RetentionTime: -1, Logger: log})
		testutil.Must(t, err)
		defer func() { testutil.Must(t, s.Close()) }()
		o := &Options{Store: s, Log: log}
		here, there := newClaimLog(o, time.Now), newClaimLog(o, time.Now)
		request := &call{Request: &Request{Message: Message{ResponseTopic: "a"}, Timeout: time.Minute}}
		testutil.Must(t, there.acquire(t.Context(), there.newClaim(request), "a"))

		here.store = stalledLog{s}
		if err := here.acquire(t.Context(), here.newClaim(request), "a"); !errors.Is(err, store.ErrStalled) {
			t.Errorf("during the stall: %v", err)
		}
		here.store = s
		if err := here.acquire(t.Context(), here.newClaim(request), "a"); !errors.Is(err, errClaimed) {
			t.Errorf("after the stall: %v", err)
		}
	})
}
