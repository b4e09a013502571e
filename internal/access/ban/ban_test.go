package ban

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type node struct {
	*List
	t    testing.TB
	path string
	time *time.Time
}

func newNode(t testing.TB) *node {
	n := &node{t: t, path: filepath.Join(t.TempDir(), "bans.jsonl"), time: new(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))}
	n.restart()
	t.Cleanup(func() { testutil.Must(t, n.Close()) })
	return n
}

func (n *node) restart() {
	if n.List != nil {
		testutil.Must(n.t, n.Close())
	}
	var err error
	n.List, err = Open(n.path, func() time.Time { return *n.time })
	testutil.Must(n.t, err)
}

func (n *node) advance(d time.Duration) { *n.time = n.time.Add(d) }

func (n *node) ban(kind Kind, value string, d time.Duration) Key {
	key, err := NewKey(kind, value)
	testutil.Must(n.t, err)
	_, err = n.Add(key, "stolen", "alice", d)
	testutil.Must(n.t, err)
	return key
}

func (n *node) bansClient(id string) bool { return n.Check(id, "", netip.Addr{}) != nil }

func (n *node) unshared(after int64) [][]byte { return slices.Collect(n.Unshared("a", after)) }

func (n *node) lines() int {
	data, err := os.ReadFile(n.path)
	testutil.Must(n.t, err)
	return strings.Count(string(data), "\n") - 1 // without the header
}

func TestCheck(t *testing.T) {
	n := newNode(t)
	n.ban(Client, "pump-7", 0)
	n.ban(User, "bob", time.Minute)
	for _, network := range []string{"10.1.2.3/16", "::ffff:192.0.2.7", "2001:db8::/32", "::ffff:198.51.100.0/120"} {
		n.ban(Address, network, 0)
	}
	n.restart()
	for _, tt := range []struct {
		id, user, addr string
		banned         bool
	}{
		{"pump-7", "", "127.0.0.1", true},
		{"bob", "pump-7", "127.0.0.1", false},
		{"c", "bob", "127.0.0.1", true},
		{"", "", "10.1.255.1", true},
		{"", "", "::ffff:10.1.0.1", true},
		{"", "", "10.2.0.1", false},
		{"", "", "192.0.2.7", true},
		{"", "", "192.0.2.8", false},
		{"", "", "2001:db8:1::1%eth0", true},
		{"", "", "2001:db9::1", false},
		{"", "", "198.51.100.9", true},
	} {
		if got := n.Check(tt.id, tt.user, netip.MustParseAddr(tt.addr)); (got != nil) != tt.banned {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
	n.advance(time.Minute)
	if n.Check("", "bob", netip.Addr{}) != nil || n.Count() != 5 {
		t.Error("a ban is still active after its expiry")
	}
	for _, bad := range []Key{
		{Address, "example.com"}, {Address, "10.0.0.0/33"}, {Client, ""}, {"topic", "a"}, {User, strings.Repeat("x", maxValue+1)},
	} {
		if _, err := NewKey(bad.Kind, bad.Value); !errors.Is(err, ErrInvalid) {
			t.Errorf("%.40v: %v", bad, err)
		}
	}
}

// sample pins the stored format. See docs/design/formats.md.
const sample = `{"kind":"client","value":"pump-7","reason":"stolen","by":"alice","version":1893456000000}
{"kind":"address","value":"10.0.0.0/8","version":1893456000000,"expires":1893459600000,"keep":1893459600000}
{"kind":"user","value":"bob","version":1893456000000}
{"kind":"user","value":"bob","version":1893456000001,"lifted":true,"keep":1896048000000}
`

func TestJournal(t *testing.T) {
	n := newNode(t)
	testutil.Must(t, os.WriteFile(n.path, []byte(sample+`{"kind":"client","val`), 0o600))
	n.restart()
	n.ban(Client, "after the crash", 0)
	n.restart()
	if n.Count() != 3 || !n.bansClient("pump-7") || n.Check("", "bob", netip.Addr{}) != nil {
		t.Errorf("%d bans", n.Count())
	}
	for i := range 300 {
		testutil.Must(t, n.AddAutomatic(Key{Client, fmt.Sprint(i)}, "", time.Second))
	}
	n.advance(time.Second)
	testutil.Must(t, n.Sweep())
	n.ban(Client, "after compaction", 0)
	n.restart()
	if n.Count() != 4 || n.lines() != 5 {
		t.Errorf("%d bans in %d lines", n.Count(), n.lines())
	}

	testutil.Must(t, os.WriteFile(n.path, []byte("damaged\n"+sample), 0o600))
	if _, err := Open(n.path, time.Now); err == nil || !strings.Contains(err.Error(), "line 1") {
		t.Errorf("a damaged journal: %v", err)
	}
}

// Nodes with skewed clocks agree once they have read the same notes, in any order.
func TestNodesConverge(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	nodes := []*node{newNode(t), newNode(t), newNode(t)}
	var notes [][]byte
	for range 200 {
		n, key := nodes[random.IntN(len(nodes))], Key{Client, fmt.Sprint(random.IntN(8))}
		n.advance(time.Duration(random.IntN(3)) * time.Millisecond)
		switch random.IntN(4) {
		case 0:
			n.ban(key.Kind, key.Value, time.Duration(random.IntN(2))*time.Hour)
		case 1:
			if err := n.Lift(key); (err != nil && !errors.Is(err, ErrNotFound)) || n.bansClient(key.Value) {
				t.Fatalf("lifting %v: %v", key, err)
			}
		case 2:
			n.restart()
		case 3:
			if len(notes) > 0 {
				n.Merge("a", notes[random.IntN(len(notes))], 1)
			}
		}
		for _, note := range n.unshared(0) {
			notes = append(notes, note)
			n.Merge("a", note, 1)
		}
	}
	for _, n := range nodes {
		for _, i := range random.Perm(len(notes)) {
			n.Merge("a", notes[i], 1)
		}
		got, _ := n.Page(Key{}, 100)
		if want, _ := nodes[0].Page(Key{}, 100); !reflect.DeepEqual(got, want) || n.unshared(0) != nil {
			t.Errorf("got %v, want %v", got, want)
		}
		if len(n.unshared(1)) == 0 {
			t.Error("entries that RocketMQ is about to delete are not rewritten")
		}
		n.Lost("a")
		if len(n.unshared(0)) == 0 {
			t.Error("lost entries are not rewritten")
		}
	}
}

// A node that was down must not restore a permanent ban that was lifted or shortened.
func TestStaleVersionDoesNotRestoreBan(t *testing.T) {
	n := newNode(t)
	lifted := n.ban(Client, "lifted", 0)
	n.ban(Client, "shortened", 0)
	old := n.unshared(0)[0]
	testutil.Must(t, n.Lift(lifted))
	n.ban(Client, "shortened", time.Minute)
	n.advance(tombstoneTime - time.Hour)
	testutil.Must(t, n.Sweep())
	n.Merge("a", old, 1)
	if n.Count() != 0 {
		t.Errorf("%d bans", n.Count())
	}
	n.advance(time.Hour)
	testutil.Must(t, n.Sweep())
	if n.Len() != 0 {
		t.Errorf("%d tombstones are kept forever", n.Len())
	}
}

func TestFlapping(t *testing.T) {
	n := newNode(t)
	n.ban(Client, "stolen", 0)
	f := NewFlapping(n.List, 3, 5*time.Minute)
	connect := func(id string, times int) {
		for range times {
			_, err := f.Connected(id)
			testutil.Must(t, err)
		}
	}
	connect("steady", 3)
	n.advance(time.Minute)
	connect("steady", 3)
	connect("flapping", 4)
	connect("stolen", 4)
	if n.bansClient("steady") || !n.bansClient("flapping") {
		t.Error("the wrong client is banned")
	}
	n.advance(5 * time.Minute)
	if n.bansClient("flapping") || !n.bansClient("stolen") {
		t.Error("the wrong ban has ended")
	}
}

func TestAutomaticBansLeaveRoom(t *testing.T) {
	n := newNode(t)
	for i := range maxAutomatic {
		n.Apply([]*Ban{{Key: Key{Client, fmt.Sprint(i)}}})
	}
	if err := n.AddAutomatic(Key{Client, "more"}, "", time.Second); !errors.Is(err, ErrFull) {
		t.Error(err)
	}
	n.ban(Client, "by an operator", 0)
}

func FuzzMerge(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, note []byte) {
		n := newNode(t)
		n.Merge("a", note, 1)
		before := n.Count()
		n.restart()
		if n.Count() != before {
			t.Errorf("%d bans became %d", before, n.Count())
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			n := newNode(b)
			for i := range size {
				key, _ := NewKey(Address, fmt.Sprintf("10.%d.%d.%d/%d", i>>16, i>>8&255, i&255, 32-i%2*8))
				n.Apply([]*Ban{{Key: key}})
			}
			addr := netip.MustParseAddr("192.0.2.7")
			for b.Loop() {
				n.Check("pump-7", "fleet", addr)
			}
		})
	}
}

// A failed write refuses only its own ban.
func TestJournalRecovers(t *testing.T) {
	n := newNode(t)
	testutil.Must(t, os.Mkdir(n.path, 0o700))
	if _, err := n.Add(Key{Client, "refused"}, "", "", 0); err == nil {
		t.Fatal("a ban was added although the journal cannot be written")
	}
	testutil.Must(t, os.Remove(n.path))
	n.ban(Client, "stored", 0)
	n.restart()
	if n.Count() != 1 || n.Check("stored", "", netip.Addr{}) == nil {
		t.Errorf("%d bans after a restart, want only the second one", n.Count())
	}
}

func TestMappedNetworks(t *testing.T) {
	for length, want := range map[string]string{"8": "10.0.0.0/8", "104": "10.0.0.0/8", "32": "10.1.2.3/32", "64": ""} {
		if got, err := ParseNetwork("::ffff:10.1.2.3/" + length); (err != nil) != (want == "") || (err == nil && got.String() != want) {
			t.Errorf("/%s: got %v, %v", length, got, err)
		}
	}
}
