package store

import (
	"slices"
	"testing"
)

// The subscription is a sample of the stored format.
func TestValidSent2(t *testing.T) {
	stored := Subscription{Filter: "$mqtt-import/rewind/1f", Start: []Position{{31, 7}}}
	if got := VoidSent2(Position{31, 7}); got.Filter != stored.Filter || !slices.Equal(got.Start, stored.Start) {
		t.Errorf("got %+v, want %+v", got, stored)
	}
	s := Session{Sent2: []Position{{31, 7}, {32, 7}}, Subscriptions: []Subscription{stored, {Filter: "a", Start: []Position{{32, 7}}}}}
	if got := s.ValidSent2(); !slices.Equal(got, s.Sent2[1:]) {
		t.Errorf("after the rewind: got %v", got)
	}
	s.Sent2[0].Offset++
	if !slices.Equal(s.ValidSent2(), s.Sent2) {
		t.Errorf("after a new delivery: got %v", s.ValidSent2())
	}
}
