package agreement

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// Each word of a script is one minute, and each of its letters is a node's value. A node with -
// lacks the key. The results are: . for nothing, N for a new difference, d for a known one, P
// for an overdue one, and E for its end.
func TestTracker(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"equal nodes":                {"aa aaa a", "..."},
		"a key that some nodes lack": {"a- aa- ab- --", "..NE"},
		"corrected":                  {"ab ab ab ab ab aa aa ab", "NddPPE.N"},
		"corrected by a restart":     {"ab ab ab ab a aa ab ab", "NddPE.Nd"},
		"a slow rollout":             {"aaa baaa baaa baa bbaa bbaa bba bbba bbba bbb bbbb", ".NdddddddE."},
		"new nodes start first":      {"aaab aaab aab aabb aabb abb abbb abbb bbb", "NdddddddE"},
		"a rollout that stalls":      {"baaa bbaa bbaa bbaa bbaa bbba bbbb", "NdddPPE"},
		"a crash loop":               {"aab aab aa aa aab aab aa aab aab aa aab", "NdE.NdENPEP"},
		"another node's crash loop":  {"aab ab aab ab", "NddP"},
		"one node misses all edits":  {"abb acc add aee", "NNNP"},
		"edits reach one node late":  {"ab bc cd de ef fg", "NNNNNN"},
		"a node that left long ago":  {"ab ab ab ab" + strings.Repeat(" a", 16) + " ab", "NddPE" + strings.Repeat(".", 15) + "N"},
	} {
		var tracker Tracker
		got := ""
		for minute, word := range strings.Fields(c.script) {
			got += summarize(tracker.Compare(time.Unix(int64(60*minute), 0), 3*time.Minute, nodesOf(word)))
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func nodesOf(word string) (nodes []Node) {
	for i, letter := range word {
		values := map[string]string{"equal": "1"}
		if letter != '-' {
			values["key"] = string(letter)
		}
		nodes = append(nodes, Node{ID: fmt.Sprint(i), Settings: NewSettings(values)})
	}
	return nodes
}

func summarize(r Result) string {
	switch {
	case len(r.Ended) > 0:
		return "E"
	case len(r.Differences) == 0:
		return "."
	case r.Differences[0].Overdue:
		return "P"
	case r.Differences[0].IsNew:
		return "N"
	}
	return "d"
}

func TestKeysAreLimited(t *testing.T) {
	a, b := map[string]string{}, map[string]string{}
	for i := range maxKeys + 3 {
		a[fmt.Sprint(i)], b[fmt.Sprint(i)] = "a", "b"
	}
	var tracker Tracker
	for _, omitted := range []int{3, 2} {
		r := tracker.Compare(time.Time{}, time.Minute, []Node{{Settings: NewSettings(a)}, {Settings: NewSettings(b)}})
		if len(r.Differences) != maxKeys || r.Omitted != omitted {
			t.Errorf("%d differences and %d omitted, want %d and %d", len(r.Differences), r.Omitted, maxKeys, omitted)
		}
		b["0"] = "a"
	}
}

func TestUnusualValues(t *testing.T) {
	long := strings.Repeat("ä", 10_000)
	sent := NewSettings(map[string]string{"a": long + "a", "b": long + "b", "invalid": "\xff\xfe"})
	if a, b := sent.Values["a"], sent.Values["b"]; a == b || len(a) > 3*maxValueLength {
		t.Errorf("two long values became %q and %q", a, b)
	}

	var received Settings
	text, _ := json.Marshal(sent)
	if err := json.Unmarshal(text, &received); err != nil || !reflect.DeepEqual(received, sent) {
		t.Errorf("sent %v, received %v (%v)", sent, received, err)
	}
}

// A node that has just started hears the others one by one.
func TestPartialViewDoesNotHideARollout(t *testing.T) {
	var tracker Tracker
	var start time.Time
	for minute, values := range []string{"ba", "baa", "baa", "bba", "bba"} {
		var nodes []Node
		for _, v := range values {
			nodes = append(nodes, Node{Settings: Settings{Digest: string(v), Values: map[string]string{"k": string(v)}}})
		}
		if tracker.Compare(start.Add(time.Duration(minute)*time.Minute), 3*time.Minute, nodes).Differences[0].Overdue {
			t.Fatalf("the difference is overdue in minute %d", minute)
		}
	}
}
