package view

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// For any query, the pages contain every matching client exactly once and in order.
func TestClients(t *testing.T) {
	db := open(t)
	r := rand.New(rand.NewPCG(1, 2))
	var all []string
	var changes []store.Change
	for i := range 500 {
		name := fmt.Sprintf("%s%d", []string{"dev-", "d", "gate/", "\xff", "dev-é"}[r.IntN(5)], i)
		all = append(all, name)
		changes = append(changes, connectChange(name), subscribeChange(name, "a/b", 1))
	}
	write(t, db, 1, changes...)
	slices.Sort(all)
	for _, q := range []store.ClientQuery{
		{},
		{Prefix: "d"},
		{Prefix: "dev-"},
		{Prefix: "dev-1"},
		{Prefix: "gate/33"},
		{Prefix: "\xff"},
		{Prefix: "nobody"},
		{Prefix: strings.Repeat("d", 300)},
		{After: "dev-"},
		{After: "d4", WithFilters: true},
		{Prefix: "d", After: "dev-250"},
		{After: "zzzzzzzzzz"},
		{Prefix: "dev-", After: "a"},
	} {
		var want []string
		for _, name := range all {
			if name > q.After && strings.HasPrefix(name, q.Prefix) {
				want = append(want, name)
			}
		}
		var got []string
		for q.Limit = 7; ; {
			found, next, err := Clients(db, &q)
			if err != nil || len(found) > q.Limit {
				t.Fatalf("%+v: %d found, %v", q, len(found), err)
			}
			for _, k := range found {
				got = append(got, k.Client)
				if q.WithFilters && !slices.Equal(k.Filters, []string{"a/b"}) {
					t.Errorf("%q has the filters %q", k.Client, k.Filters)
				}
			}
			if next == "" {
				break
			}
			q.After = next
		}
		if !slices.Equal(got, want) {
			t.Errorf("prefix %.10q, after %q: %d clients, want %d: %q", q.Prefix, q.After, len(got), len(want), got)
		}
	}
}
