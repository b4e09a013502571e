package mosquittodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each file in testdata was written by the release of mosquitto that it is named after, after the
// same commands. The client pump has the user name ann, and valve and gate are anonymous.
var releases = []string{"1.5.11", "1.6.15", "2.0.11"}

func sample(t testing.TB, release string) []byte {
	b, err := os.ReadFile("testdata/" + release + ".db")
	testutil.Must(t, err)
	return b
}

// describe converts a file and returns one line for each record.
func describe(t testing.TB, db []byte, o Options) (lines []string, err error) {
	var out bytes.Buffer
	if err := Convert(&out, io.NewSectionReader(bytes.NewReader(db), 0, int64(len(db))), o); err != nil {
		if out.Len() > 0 || (!errors.Is(err, ErrInvalid) && !errors.Is(err, ErrIncomplete)) {
			t.Fatalf("wrote %d bytes before the error %v", out.Len(), err)
		}
		return nil, err
	}
	r, err := exportfile.NewReader(&out)
	testutil.Must(t, err)
	messages := map[int]*exportfile.Message{0: {}}
	for {
		switch rec, err := r.Next(); {
		case errors.Is(err, io.EOF):
			return lines, nil
		case err != nil:
			t.Fatalf("the output is invalid: %v", err)
		case rec.Message != nil:
			messages[rec.Message.ID] = rec.Message
		case rec.Session != nil:
			s := rec.Session
			line := fmt.Sprintf("%s user=%s any=%v expires=%v", s.Client, s.User, s.AnyUser, max(s.Expires.Unix(), 0))
			for _, sub := range s.Subscriptions {
				line += fmt.Sprintf(" %s@%d", sub.Filter, sub.QoS)
			}
			lines = append(lines, line)
		case rec.Pending != nil:
			m := messages[rec.Pending.Message]
			lines = append(lines, fmt.Sprintf("- %s %s @%d id=%d", m.Topic, m.Payload, rec.Pending.QoS, rec.Pending.PacketID))
		case rec.Retained != nil:
			lines = append(lines, fmt.Sprintf("retained %s %s @%d", rec.Retained.Topic, rec.Retained.Payload, rec.Retained.QoS))
		default:
			lines = append(lines, fmt.Sprint(*rec.LeftOut))
		}
	}
}

func TestReleases(t *testing.T) {
	for _, release := range releases {
		owner := "user=ann any=false"
		if release == "1.5.11" {
			owner = "user= any=true"
		}
		want := []string{
			"pump " + owner + " expires=0 fleet/+/set@2", "- fleet/7/set on @2 id=0", "- fleet/7/set off @1 id=0",
			"valve user= any=true expires=0 /all@1 $thing/#@1", "- /all hello @1 id=0",
			"gate user= any=true expires=0 gate@1",
			"retained fleet/7/state idle @1", "retained fleet/8/state busy @0",
		}
		if got, err := describe(t, sample(t, release), Options{}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v\n%s", release, err, strings.Join(got, "\n"))
		}
	}
}

func TestPublishers(t *testing.T) {
	db := sample(t, "2.0.11")
	var out bytes.Buffer
	testutil.Must(t, Convert(&out, io.NewSectionReader(bytes.NewReader(db), 0, int64(len(db))), Options{}))
	if want := `"payload":"aWRsZQ==","client":"app"`; !strings.Contains(out.String(), want) {
		t.Errorf("the export lacks %s:\n%s", want, &out)
	}
}

func TestTruncation(t *testing.T) {
	for _, release := range releases {
		db := sample(t, release)
		// These prefixes are what a broker would write that has no data, or whose clients have
		// unsubscribed.
		valid := map[string][]int{"1.5.11": {39, 507, 526}, "1.6.15": {47, 1367, 1396, 1424}, "2.0.11": {47}}[release]
		for size := range len(db) {
			if _, err := describe(t, db[:size], Options{}); (err == nil) != slices.Contains(valid, size) {
				t.Errorf("%s, cut after %d bytes: %v", release, size, err)
			}
		}
	}
	db := sample(t, "2.0.11")
	if lines, err := describe(t, db[:len(db)-16], Options{Incomplete: true}); err != nil || len(lines) != 8 ||
		!strings.Contains(lines[7], "the file is truncated") {
		t.Errorf("with Incomplete: %v, %q", err, lines)
	}
}

// emptySize is the size of the header and the config chunk, from version 5 on.
const emptySize = 47

// The sample is reduced to cases that its own truncations do not cover.
func TestTruncationOfSubscriptions(t *testing.T) {
	db := sample(t, "2.0.11")
	chunks := map[byte][][]byte{}
	for rest := db[emptySize:]; len(rest) > 0; {
		size := 8 + binary.BigEndian.Uint32(rest[4:])
		chunks[rest[3]], rest = append(chunks[rest[3]], rest[:size]), rest[size:]
	}
	without := func(kind byte, text string) []byte {
		kept := slices.DeleteFunc(slices.Clone(chunks[kind]), func(c []byte) bool { return bytes.Contains(c, []byte(text)) })
		return slices.Concat(kept...)
	}
	clients := slices.Concat(chunks[chunkClient]...)
	backlogs := slices.Concat(without(chunkMessage, "/state"), clients, slices.Concat(chunks[chunkClientMessage]...))
	for _, c := range []struct {
		what string
		rest []byte
		want error
	}{
		{"all subscriptions", slices.Concat(backlogs, slices.Concat(chunks[chunkSubscription]...)), nil},
		{"one of a client's two subscriptions", slices.Concat(backlogs, without(chunkSubscription, "/all")), ErrIncomplete},
		{"only sessions", clients, ErrIncomplete},
	} {
		if _, err := describe(t, slices.Concat(db[:emptySize], c.rest), Options{}); !errors.Is(err, c.want) {
			t.Errorf("a file with %s: %v", c.what, err)
		}
	}
}

func TestAutosave(t *testing.T) {
	for release, shutdownFlag := range map[string]int{"1.5.11": 29, "1.6.15": 39, "2.0.11": 39} {
		db := sample(t, release)
		db[shutdownFlag] = 0
		if _, err := describe(t, db, Options{}); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: %v", release, err)
		}
		if lines, err := describe(t, db, Options{Incomplete: true}); err != nil || len(lines) != 8 {
			t.Errorf("%s with Incomplete: %v, %q", release, err, lines)
		}
	}
}

// TestSessionExpiry uses client chunks of version 5, and of version 6 as 32-bit x86 and a
// big-endian machine write them.
func TestSessionExpiry(t *testing.T) {
	// 2,000,000,000
	const little, big = "\x00\x94\x35\x77\x00\x00\x00\x00", "\x00\x00\x00\x00\x77\x35\x94\x00"
	const rest = "\x00\x00\x0e\x10" + "\x00\x00" + "\x00\x01"
	for _, c := range []struct {
		version     byte
		chunk, want string
		saved       int64
	}{
		{5, little + rest + "c", "c user= any=true expires=2000000000", 1_999_999_000},
		{6, little + rest + "\x07\x5b\x00\x01" + "cu", "c user=u any=false expires=2000000000", 0},
		{6, big + rest + "\x07\x5b\x00\x01" + "\x00\x00\x00\x00" + "cu", "c user=u any=false expires=2000000000", 0},
		// left over from an earlier connection
		{5, little + rest + "c", "c user= any=true expires=0", 2_000_001_000},
	} {
		db := fmt.Appendf(sample(t, "2.0.11")[:emptySize], "\x00\x00\x00\x06\x00\x00\x00%c%s", len(c.chunk), c.chunk)
		db[headerSize-1] = c.version
		got, err := describe(t, db, Options{Saved: time.Unix(c.saved, 0), Incomplete: true})
		if err != nil || !slices.Equal(got, []string{c.want}) {
			t.Errorf("want %q, got %q, %v", c.want, got, err)
		}
	}
}

// FuzzConvert checks that any input results in either a clear error or a valid export.
func FuzzConvert(f *testing.F) {
	for _, release := range releases {
		f.Add(sample(f, release))
	}
	f.Fuzz(func(t *testing.T, db []byte) { _, _ = describe(t, db, Options{Incomplete: true}) })
}
