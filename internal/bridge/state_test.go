package bridge

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// storedFacts is a sample of the stored format. Later releases have to keep reading it.
var storedFacts = []string{
	"aside 0 41 ",
	"changed 0 0 cmd/a b",
	"compare 0 0 ",
	"current 0 0 b:1883 edge",
	"filter 2 11 b:1883 edgecmd/#",
	"incoming 7 99 a:1883 edge",
	"moved 0 0 ",
	"outgoing 5 2 a:1883 edge",
	"outgoing 6 3 b:1883 edge",
	"refused 77 0 ",
	"replay 0 40 ",
	"resend 0 0 ",
	"rules 123 0 ",
	"session 0 2 a:1883 edge",
	"session 1 0 b:1883 edge",
	"stale 0 0 ",
	"stopped 946684800000 0 ",
	"unsure 0 0 cmd/c",
	"unswept 65535 0 a:1883 edge",
	"values 0 0 \x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x03",
	"values 1 0 \x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x05",
	"values 3 0 \x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x07",
}

func TestStoredFormat(t *testing.T) {
	s := loadState(append([]string{"future 1 2 3", "malformed", "new 0 0 ", "pinned 1 3 ", "snapshot 0 0 "}, storedFacts...))
	s.adopt(&store.Session{Inflight: []store.Inflight{{PacketID: 5, QoS: 2, At: store.Position{Offset: 41}}}}, "a:1883 edge")
	if got := slices.Sorted(maps.Keys(s.facts(true, true))); !slices.Equal(got, storedFacts) {
		t.Errorf("got %q", got)
	}
	a, b := s.sessions.find("a:1883 edge"), s.sessions.current
	if a.outgoing[5] != exchangeReceived || b.outgoing[5] != exchangePublished || a.echoes != echoAlways || b.filters["cmd/#"] != 2 {
		t.Errorf("got %+v and %+v", a, b)
	}
}

func FuzzLoadState(f *testing.F) {
	f.Add(strings.Join(storedFacts, "\n"))
	f.Fuzz(func(t *testing.T, text string) {
		s := loadState(strings.Split(text, "\n"))
		s.adopt(&store.Session{Received: []uint16{1}}, "a")
		if !s.sessions.current.incoming[1].local {
			t.Error("the session's packet ID is missing")
		}
		s.facts(true, true)
	})
}
