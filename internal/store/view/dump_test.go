package view

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

// After any sequence of changes, dumping a session and restoring it into another view yields an
// identical session. The expiry, will and group lists of the two views match as well.
func TestDumpAndReplace(t *testing.T) {
	complexSessions, listed := 0, map[string]int{}
	for seed := range uint64(30) {
		from, to := open(t), open(t)
		script := storetest.Script{
			Rng: rand.New(rand.NewPCG(seed, 2)), Now: func() time.Time { return time.UnixMilli(1 << 40) }, SessionLog: true,
		}
		for i := range int64(150) {
			advance(t, from, i, &script)
			complexSessions += copySession(t, from, to, i, fmt.Sprint("client-", script.Rng.IntN(6)))
		}
		for i := range 6 {
			copySession(t, from, to, 150, fmt.Sprint("client-", i))
		}
		sameLists(t, from, to, listed)
	}
	if complexSessions < 20 || listed["expired"] < 10 || listed["wills due"] < 3 || listed["members"] < 10 {
		t.Errorf("the script covered too little: %d complex sessions, list entries %v", complexSessions, listed)
	}
}

// copySession copies a client's session from one view to the other and compares them. It returns 1
// if the session is complex, with QoS 2 state and several in-flight messages, and otherwise 0.
func copySession(t *testing.T, from, to *pebble.DB, i int64, client string) int {
	t.Helper()
	first := dump(t, from, client)
	replace(t, to, i, client, first)
	if again := dump(t, to, client); !bytes.Equal(again, first) {
		t.Fatalf("step %d: the dump %x became %x", i, first, again)
	}
	want, _, err := Load(from, client)
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := Load(to, client)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("step %d: %+v became %+v, %v", i, want, got, err)
	}
	if want != nil && len(want.Inflight) > 2 && len(want.Received)+len(want.Pending) > 0 {
		return 1
	}
	return 0
}

// advance applies the next step of the script. Every 50 steps, it starts a new run instead.
func advance(t *testing.T, db *pebble.DB, i int64, script *storetest.Script) {
	t.Helper()
	x := Begin(db)
	defer x.Close()
	var err error
	r := &Record{Offset: i, Time: i, Run: 1 + i/50*50}
	switch s := script.Next(); {
	case i%50 == 0:
		err = x.EndRunsBelow(r)
	case s.Change != nil:
		err = x.Change(r, s.Change)
	case s.Message.Will:
		err = x.WillDone(s.Message.Client)
	case s.Message.Client != "":
		err = x.Received(s.Message.Client, s.Message.PacketID)
	}
	if err == nil {
		err = x.Apply()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// sameLists compares the expiry, will and group lists of two views, and adds their lengths to
// count.
func sameLists(t *testing.T, from, to *pebble.DB, count map[string]int) {
	t.Helper()
	now := time.UnixMilli(1 << 41)
	for name, list := range map[string]func(pebble.Reader, time.Time, int, Skip) ([]string, error){
		"expired": Expired,
		"wills due": func(r pebble.Reader, now time.Time, _ int, _ Skip) (clients []string, err error) {
			err = EachWillDue(r, now, func(client string, _ int64) { clients = append(clients, client) })
			return clients, err
		},
	} {
		want, err := list(from, now, 1000, nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got, err := list(to, now, 1000, nil); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v became %v, %v", name, want, got, err)
		}
		count[name] += len(want)
	}
	want, got := members(t, from), members(t, to)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("members: %v became %v", want, got)
	}
	count["members"] += len(want)
}

// members returns the members of each group.
func members(t *testing.T, db *pebble.DB) map[string][]string {
	t.Helper()
	groups, err := Groups(db)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]string{}
	for _, g := range groups {
		out[g.Filter] = g.Members
	}
	return out
}
