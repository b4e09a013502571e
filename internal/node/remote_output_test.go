package node_test

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"
)

func TestTablesTellApartNodesWithOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "localAddress=mqtt")
		n := c.nodes[0]
		c.nodes[1].Connect("pump", forAnHour).Subscribe("fleet/7/set", 1)
		n.run("trace start --client pump")
		c.nodes[2].Connect("sender").Publish("fleet/7/set", "on", 1)
		time.Sleep(12 * time.Second)

		id := regexp.MustCompile(`mqtt \((\w+)\)`).FindStringSubmatch(n.run("clients show pump"))[1]
		for _, command := range []string{"clients", "sessions", "events", "trace show", "top --sort unacked"} {
			n.expectOutput(command, `mqtt \(`+id+`\)`)
		}

		n.expectOutput("top", "^3 nodes  2 clients .* unacked 1\n")
		n.expectOutput("top --node "+id, "0 clients .*totals for mqtt only", "use --node with a name, an ID or all")
		n.expectOutput("storage", "use --node with a name or an ID")
	})
}
