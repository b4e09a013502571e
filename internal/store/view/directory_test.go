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
	slices.SortFunc(all, CompareClients)
	for _, q := range []store.ClientQuery{
		{},
		{Prefix: "d"},
		{Prefix: "dev-"},
		{Prefix: "dev-1"},
		{Prefix: "gate/33"},
		{Prefix: "\xff"},
		{Prefix: "nobody"},
		{Prefix: strings.Repeat("d", 300)},
		{Substring: "7"},
		{Prefix: "dev-", Substring: "44"},
		{Prefix: "d", After: "dev-250"},
		{After: "zzzzzzzzzz"},
		{Prefix: "dev-", After: "a"},
	} {
		var want []string
		for _, name := range all {
			if (q.After == "" || CompareClients(name, q.After) > 0) && strings.HasPrefix(name,
				q.Prefix) && strings.Contains(name, q.Substring) {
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
			}
			if next == "" {
				break
			}
			q.After = next
		}
		if !slices.Equal(got, want) {
			t.Errorf("prefix %.10q, substring %q: %d clients, want %d: %q", q.Prefix, q.Substring, len(got), len(want), got)
		}
	}
}
