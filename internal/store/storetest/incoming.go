package storetest

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// noteStore is implemented by stores that can act as the session log for messages that are stored
// elsewhere. The tests of notes and pending receipts are skipped for other stores.
type noteStore interface {
	// Note returns a copy of the value of the last Note change for q, or nil.
	Note(q store.Queue) ([]byte, error)
}

// expectAfterRestart calls restart to reopen or crash the store, updates want.SentUpTo accordingly,
// and checks the session.
func (f *fixture) expectAfterRestart(want *store.Session, again func()) {
	again()
	want.SentUpTo = f.opened()
	f.expect("reopen", *want)
}

func testPending(f *fixture) {
	if _, keeps := f.raw.(noteStore); !keeps {
		return
	}
	receipt := func(id uint16, key string) store.Receipt {
		return store.Receipt{
			PacketID: id, Key: key, Sum: 1<<64 - 1, At: store.Position{Queue: 1<<64 - 1, Offset: 1 << 40}, Since: f.millis(),
		}
	}
	receive := func(r store.Receipt) { f.change(store.Change{Kind: store.Receive, Client: "c", Receipt: r}) }
	apply := func(kind store.ChangeKind, id uint16) { f.change(store.Change{Kind: kind, Client: "c", PacketID: id}) }
	connect := store.Change{Kind: store.Connect, Client: "c", Expiry: 0xFFFFFFFF}
	f.change(connect)
	want := store.Session{Client: "c", Expiry: 0xFFFFFFFF, Connected: true, Created: f.millis(), SentUpTo: f.opened()}

	receive(receipt(1, "before"))
	receive(receipt(2, "two"))
	receive(receipt(1, "one"))
	want.Pending = []store.Receipt{receipt(1, "one"), receipt(2, "two")}
	f.expect("receive", want)
	apply(store.Receipted, 2)
	apply(store.Receipted, 2)
	apply(store.Receipted, 9)
	want.Pending, want.Received = want.Pending[:1], []uint16{2}
	f.expect("Receipted twice, and for an unknown ID", want)
	apply(store.Refused, 1)
	apply(store.Refused, 2)
	want.Pending = nil
	f.expect("Refused for a pending ID and for a stored one", want)

	receive(receipt(2, "other"))
	receive(receipt(65535, ""))
	want.Pending = []store.Receipt{receipt(2, "other"), receipt(65535, "")}
	f.expect("Receive for an ID that was not released", want)
	f.expectAfterRestart(&want, f.reopen)
	f.expectAfterRestart(&want, func() { f.crash() })
	apply(store.Receipted, 65535)
	want.Pending, want.Received = want.Pending[:1], []uint16{2, 65535}
	f.expectAfterRestart(&want, func() { f.crash() })
	apply(store.Release, 2)
	apply(store.Receipted, 2)
	want.Pending, want.Received = nil, []uint16{65535}
	f.expect("Release, then Receipted", want)

	receive(receipt(3, "three"))
	f.change(store.Change{Kind: store.Connect, Client: "c", Expiry: 0xFFFFFFFF, Clean: true})
	apply(store.Receipted, 3)
	want.Received = nil
	f.expect("clean start", want)
	receive(receipt(4, "four"))
	f.change(store.Change{Kind: store.Remove, Client: "c"})
	f.change(connect)
	f.expect("remove and connect", want)
}

func testNotes(f *fixture) {
	if _, keeps := f.raw.(noteStore); !keeps {
		return
	}
	const last = store.Queue(1<<64 - 1)
	want := map[store.Queue]string{}
	note := func(q store.Queue, value string) {
		f.change(store.Change{Kind: store.Note, Cursor: []store.Position{{Queue: q}}, Value: []byte(value)})
		want[q] = value
	}
	check := func(step string) {
		f.Helper()
		for _, q := range []store.Queue{0, 1, 1<<32 + 1, last} {
			if err := checkNote(f.raw, q, want[q]); err != nil {
				f.Errorf("%s: %v", step, err)
			}
		}
	}
	check("nothing")
	note(last, "one")
	note(1, string(bytes.Repeat([]byte{0}, 100_000)))
	check("two")
	note(last, "another")
	check("replaced")
	value, err := f.raw.(noteStore).Note(last)
	if err != nil {
		f.Fatal(err)
	}
	clear(value)
	check("the caller modified its copy")
	f.reopen()
	check("reopen")
	note(1, "")
	note(0, "")
	check("ended")
	f.crash()
	check("a crash")
	was := f.raw.(noteStore)
	f.close()
	if _, err := was.Note(last); !errors.Is(err, store.ErrClosed) {
		f.Errorf("note after Close: %v, want ErrClosed", err)
	}
}

// checkNote returns an error if the note for q differs from want. It returns nil if the store does
// not support notes.
func checkNote(s store.Store, q store.Queue, want string) error {
	k, keeps := s.(noteStore)
	if !keeps {
		return nil
	}
	got, err := k.Note(q)
	if err == nil && (string(got) != want || (got == nil) != (want == "")) {
		err = fmt.Errorf("the note for queue %d is %.20q, want %.20q", q, got, want)
	}
	return err
}
