package storetest

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// compare is like Compare, but checks only what the script generates.
func (f *fixture) compare(m *Model, script *Script) error {
	s := f.raw
	if f.backend.Shared {
		s = undated{s}
	}
	err := compareSessionLog(s, m, f.clock.Now())
	if !script.Shared {
		err = errors.Join(err, compareDueWills(s, m, f.clock.Now()))
	}
	if !script.NoRetained {
		err = errors.Join(err, compareRetained(f.store, m))
	}
	return err
}

// undated wraps a store and clears the fields of its sessions that the model cannot predict for a
// shared store.
type undated struct{ Store }

func (u undated) Load(client string) (*store.Session, error) {
	s, err := u.Store.Load(client)
	if s != nil {
		s.Created, s.UncleanDisconnect = 0, false
	}
	return s, err
}

// Compare returns an error that describes how the store differs from the model at the given time,
// or nil if they match.
func Compare(s Store, m *Model, now time.Time) error {
	return errors.Join(compareSessionLog(s, m, now), compareDueWills(s, m, now), compareRetained(s, m))
}

func compareSessionLog(s Store, m *Model, now time.Time) error {
	for i := range 6 {
		if err := compareSession(s, m, fmt.Sprint("client-", i)); err != nil {
			return err
		}
	}
	for _, q := range []store.Queue{0, farQueue} {
		if err := checkBookmark(s, q, m.bookmarks[q]); err != nil {
			return err
		}
	}
	groups, err := s.Groups()
	if err != nil {
		return err
	}
	if got, want := NormalizeGroups(groups), m.Groups(); !reflect.DeepEqual(got, want) {
		return fmt.Errorf("groups:\n got %+v\nwant %+v", got, want)
	}
	persistent := slices.DeleteFunc(m.Clients(), func(client string) bool { return m.Session(client).Expiry == 0 })
	if got, want := s.CountSessions(), int64(len(persistent)); got != want {
		return fmt.Errorf("CountSessions is %d, want %d", got, want)
	}
	for _, d := range []time.Duration{0, 5 * time.Second, time.Minute, time.Hour} {
		got, err := s.Expired(now.Add(d), 100)
		if err != nil {
			return err
		}
		slices.Sort(got)
		if want := m.Expired(now.Add(d).UnixMilli()); !slices.Equal(got, want) {
			return fmt.Errorf("expired in %v: %v, want %v", d, got, want)
		}
	}
	return nil
}

func compareDueWills(s Store, m *Model, now time.Time) error {
	for _, d := range []time.Duration{0, 5 * time.Second, time.Minute, time.Hour} {
		got, err := willsOf(s, now.Add(d))
		if err != nil {
			return err
		}
		if want := m.PendingWills(now.Add(d).UnixMilli()); !slices.Equal(got, want) {
			return fmt.Errorf("wills due in %v: %v, want %v", d, got, want)
		}
	}
	return nil
}

// willsOf returns the sorted clients whose wills are due. Its pages are small, so that both the
// wills in sessions and the others need several.
func willsOf(s store.Store, now time.Time) (clients []string, err error) {
	for from := ""; ; {
		list, next, err := s.PendingWills(now, from, 1)
		if err != nil {
			return nil, err
		}
		for _, w := range list {
			clients = append(clients, w.Client)
		}
		if next == "" {
			slices.Sort(clients)
			return clients, nil
		}
		from = next
	}
}

func compareSession(s store.Store, m *Model, client string) error {
	got, err := s.Load(client)
	if err != nil {
		return err
	}
	got = Normalize(got)
	if got != nil && got.Connected && m.opened == nil {
		got.SentUpTo = nil
	}
	want := m.Session(client)
	if _, ok := s.(undated); ok && want != nil {
		want.Created = 0
	}
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("session %s:\n got %+v\nwant %+v", client, got, want)
	}
	return nil
}

func compareRetained(s store.Store, m *Model) error {
	got := map[string]string{}
	for after := ""; ; {
		recs, next, err := s.FindRetained("#", after, nil, 300)
		if err != nil {
			return err
		}
		for i := range recs {
			got[recs[i].Topic] = string(recs[i].Payload)
		}
		after = next
		if next == "" {
			break
		}
	}
	if !maps.Equal(got, m.retained) {
		return fmt.Errorf("retained topics or payloads differ: got topics %q, want %q", slices.Sorted(maps.Keys(got)), m.RetainedTopics())
	}
	if len(got) > 0 && !s.MayHaveRetained() {
		return errors.New("MayHaveRetained is false")
	}
	return nil
}
