package storetest

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// expectAfterRestart calls restart to reopen or crash the store, updates want.SentUpTo accordingly,
// and checks the session.
func (f *fixture) expectAfterRestart(want *store.Session, again func()) {
	again()
	want.SentUpTo = f.opened()
	f.expect("reopen", *want)
}

func testPending(f *fixture) {
	intent := func(id uint16, key string) store.Intent {
		return store.Intent{
			PacketID: id, Key: key, Sum: 1<<64 - 1, At: store.Position{Queue: 1<<64 - 1, Offset: 1 << 40}, Since: f.millis(),
		}
	}
	receive := func(r store.Intent) { f.change(store.Change{Kind: store.Receive, Client: "c", Intent: r}) }
	apply := func(kind store.ChangeKind, id uint16) { f.change(store.Change{Kind: kind, Client: "c", PacketID: id}) }
	connect := store.Change{Kind: store.Connect, Client: "c", Expiry: neverExpires}
	f.change(connect)
	want := store.Session{Client: "c", Expiry: neverExpires, Connected: true, Created: f.millis(), SentUpTo: f.opened()}

	receive(intent(1, "before"))
	receive(intent(2, "two"))
	receive(intent(1, "one"))
	want.Pending = []store.Intent{intent(1, "one"), intent(2, "two")}
	f.expect("receive", want)
	apply(store.Fulfilled, 2)
	apply(store.Fulfilled, 2)
	apply(store.Fulfilled, 9)
	want.Pending, want.Received = want.Pending[:1], []uint16{2}
	f.expect("Fulfilled twice, and for an unknown ID", want)
	apply(store.Refused, 1)
	apply(store.Refused, 2)
	want.Pending = nil
	f.expect("Refused for a pending ID and for a stored one", want)

	receive(intent(2, "other"))
	receive(intent(65535, ""))
	want.Pending = []store.Intent{intent(2, "other"), intent(65535, "")}
	f.expect("Receive for an ID that was not released", want)
	f.expectAfterRestart(&want, f.reopen)
	f.expectAfterRestart(&want, f.crash)
	apply(store.Fulfilled, 65535)
	want.Pending, want.Received = want.Pending[:1], []uint16{2, 65535}
	f.expectAfterRestart(&want, f.crash)
	apply(store.Release, 2)
	apply(store.Fulfilled, 2)
	want.Pending, want.Received = nil, []uint16{65535}
	f.expect("Release, then Fulfilled", want)

	receive(intent(3, "three"))
	f.change(store.Change{Kind: store.Connect, Client: "c", Expiry: neverExpires, Clean: true})
	apply(store.Fulfilled, 3)
	want.Received = nil
	f.expect("clean start", want)
	receive(intent(4, "four"))
	f.change(store.Change{Kind: store.Remove, Client: "c"})
	f.change(connect)
	f.expect("remove and connect", want)
}

func testBookmarks(f *fixture) {
	const last = store.Queue(1<<64 - 1)
	want := map[store.Queue]string{}
	bookmark := func(q store.Queue, value string) {
		f.change(store.Change{Kind: store.Bookmark, Cursor: []store.Position{{Queue: q}}, Value: []byte(value)})
		want[q] = value
	}
	check := func(step string) {
		f.Helper()
		for _, q := range []store.Queue{0, 1, 1<<32 + 1, last} {
			if err := checkBookmark(f.raw, q, want[q]); err != nil {
				f.Errorf("%s: %v", step, err)
			}
		}
	}
	check("nothing")
	bookmark(last, "one")
	bookmark(1, string(bytes.Repeat([]byte{0}, 100_000)))
	check("two")
	bookmark(last, "another")
	check("replaced")
	value, err := f.raw.Bookmark(last)
	if err != nil {
		f.Fatal(err)
	}
	clear(value)
	check("the caller modified its copy")
	f.reopen()
	check("reopen")
	bookmark(1, "")
	bookmark(0, "")
	check("ended")
	f.crash()
	check("a crash")
	was := f.raw
	f.close()
	if _, err := was.Bookmark(last); !errors.Is(err, store.ErrClosed) {
		f.Errorf("bookmark after Close: %v, want ErrClosed", err)
	}
}

// checkBookmark returns an error if the bookmark for q differs from want.
func checkBookmark(s Store, q store.Queue, want string) error {
	got, err := s.Bookmark(q)
	if err == nil && (string(got) != want || (got == nil) != (want == "")) {
		err = fmt.Errorf("the bookmark for queue %d is %.20q, want %.20q", q, got, want)
	}
	return err
}
