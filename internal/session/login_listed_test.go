package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestListedClients(t *testing.T) {
	var l listedClients
	clients := make([]Client, 30)
	for i := range clients {
		clients[i].principal = fmt.Sprint(i % 3)
		l.add(&clients[i])
	}
	for _, i := range rand.New(rand.NewPCG(testutil.Seed(t), 0)).Perm(len(clients)) {
		c := &clients[i]
		wasListed := slices.Contains(l.byUser[c.principal], c)
		l.remove(c)
		l.remove(c)
		if !wasListed || slices.Contains(l.byUser[c.principal], c) {
			t.Errorf("client %d was removed too early, or not at all", i)
		}
	}
	if len(l.byUser) != 0 {
		t.Errorf("%d users are left", len(l.byUser))
	}
}
