package local_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A data directory of the first release (48117b1) opens without migration, even after a crash. The
// sample was written at Unix time 1,700,000,000, and after a restart 10 seconds later. It contains:
//
//   - the messages a/1, a/2 (retained) and a/3, and the published will of c2;
//   - c1, with a subscription to a/# and a will that is due after 60 seconds;
//   - c3, a member of the group g;
//   - c4, which has a will and was connected when the process was killed.
func TestReleasedDataOpen(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.CopyFS(dir, os.DirFS("testdata/released")))
	now := time.UnixMilli(1_700_000_020_000)
	s, err := local.Open(local.Options{Dir: dir, RetentionTime: -1, DiskReserve: -1, Clock: func() time.Time { return now }})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Close()) }()
	s.Start(store.Events{})

	recs, _, _, err := s.Read(store.Position{}, &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}, 1<<20)
	testutil.Must(t, err)
	var got []string
	for _, r := range recs {
		got = append(got, r.Topic+"="+string(r.Payload))
	}
	if want := []string{"a/1=one", "a/2=kept", "w/c2=gone", "a/3=three"}; !slices.Equal(got, want) {
		t.Errorf("the log has %q, want %q", got, want)
	}
	if kept, _, err := s.FindRetained("#", "", nil, 1000); err != nil || len(kept) != 1 || kept[0].Topic != "a/2" {
		t.Errorf("retained: %+v, %v", kept, err)
	}
	if c1, err := s.Load("c1"); err != nil || c1 == nil || c1.Principal != "p" || len(c1.Subscriptions) != 1 ||
		c1.Subscriptions[0].Filter != "a/#" {
		t.Errorf("c1 is %+v, %v", c1, err)
	}
	if groups, err := s.Groups(); err != nil || len(groups) != 1 || fmt.Sprint(groups[0].Members) != "[c3]" {
		t.Errorf("groups: %+v, %v", groups, err)
	}
	wills := func(passed time.Duration) (clients []string) {
		list, _, err := s.PendingWills(now.Add(passed), "", 10)
		testutil.Must(t, err)
		for _, w := range list {
			clients = append(clients, w.Client)
		}
		return clients
	}
	if soon, later := wills(0), wills(time.Minute); fmt.Sprint(soon, later) != "[c4] [c4 c1]" {
		t.Errorf("the wills of %v are due now, and those of %v a minute later", soon, later)
	}
}

// A data directory in format 2 (04ad1fd) has Bloom filters and no topic index. The sample holds 400
// messages whose payload is their number. They were published to fleet/N/telemetry with N =
// number%10, except for numbers 50, 150, 250 and 350, which were published to fleet/7/cmd. The
// session "device" subscribed to +/7/cmd beforehand.
func TestFormat2Opens(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.CopyFS(dir, os.DirFS("testdata/format2")))
	for range 2 { // the second pass uses the index
		s, err := local.Open(local.Options{
			Dir: dir, RetentionTime: -1, DiskReserve: -1, Clock: func() time.Time { return time.UnixMilli(1_700_000_020_000) },
		})
		testutil.Must(t, err)
		device, err := s.Load("device")
		if err != nil || device == nil || len(device.Subscriptions) != 1 {
			t.Fatalf("the session is %+v, %v", device, err)
		}
		filter := device.Subscriptions[0].Filter
		var got []string
		for _, offset := range readMatching(t, s, 0, filter, filter) {
			rec, err := s.Get(store.Position{Offset: offset})
			testutil.Must(t, err)
			got = append(got, string(rec.Payload))
		}
		if all := readMatching(t, s, 0, "fleet/#", "#"); fmt.Sprint(got) != "[50 150 250 350]" || len(all) != 400 {
			t.Errorf("the session receives %v out of %d messages", got, len(all))
		}
		testutil.Must(t, s.Close())
	}
}

// A data directory in format 4 has the publishers of its messages. The sample was made by opening
// the sample of format 2, and appending the messages that this test lists.
func TestFormat4Opens(t *testing.T) {
	s := openSample(t, "testdata/format4", t.TempDir())
	recs, _, _, err := s.Read(store.Position{}, &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}, 1<<20)
	testutil.Must(t, err)
	retained, _, err := s.FindRetained("#", "", nil, 1000)
	testutil.Must(t, err)
	var got []string
	for _, r := range append(recs[399:], retained...) {
		got = append(got, fmt.Sprintf("%s=%s %s %t", r.Topic, r.Payload, r.Publisher, r.Origin == store.OriginOf(r.Publisher.Client)))
	}
	want := []string{
		"fleet/9/telemetry=399 { } false", "by/ann=1 {pump-7 ann} true", "by/anonymous=2 {pump-8 } true", "by/operator=3 { } false",
		"by/ann=1 {pump-7 ann} true", "by/qos0=4 {pump-9 bob} true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Older releases would misread the view, but they refuse a log that has a segment of version 4.
func TestUpgradeStartsSegmentOfNewVersion(t *testing.T) {
	dir := t.TempDir()
	openSample(t, "testdata/format2", dir)
	segments, err := filepath.Glob(filepath.Join(dir, local.LogDir, "*.log"))
	testutil.Must(t, err)
	var versions []byte
	for _, path := range segments {
		b, err := os.ReadFile(path)
		testutil.Must(t, err)
		versions = append(versions, b[len("RMQTTLOG")])
	}
	if string(versions) != "\x02\x04" {
		t.Errorf("the segments have the versions %v", versions)
	}
}

// openSample opens a copy of a sample in dir.
func openSample(t *testing.T, sample, dir string) *local.Store {
	t.Helper()
	testutil.Must(t, os.CopyFS(dir, os.DirFS(sample)))
	s, err := local.Open(local.Options{
		Dir: dir, RetentionTime: -1, DiskReserve: -1, Clock: func() time.Time { return time.UnixMilli(1_700_000_020_000) },
	})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	s.Start(store.Events{})
	return s
}
