//go:build slow || long || race

package node_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startBalancer passes each request to the next of the nodes.
func startBalancer(t *testing.T, nodes ...*listedNode) net.Addr {
	var targets []*url.URL
	for _, n := range nodes {
		target, err := url.Parse(n.self().Console)
		testutil.Must(t, err)
		targets = append(targets, target)
	}

	var requests atomic.Int64
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: memnet.HTTPClient(t).Transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(targets[int(requests.Add(1)-1)%len(targets)]) },
	}}
	l := memnet.Listen(t, "127.0.0.1:0")
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr()
}

// startEventsCommand returns a function that interrupts the command, and returns its output.
func startEventsCommand(t *testing.T, console net.Addr, asJSON bool, flags ...string) (finish func() string) {
	var model ctl.Events
	_, err := kong.Must(&model).Parse(flags)
	testutil.Must(t, err)
	client, err := apiclient.Remote("http://"+console.String(), "", "")
	testutil.Must(t, err)
	client.SetDialer(memnet.Dialer(t))

	ctx, cancel := context.WithCancel(t.Context())
	var out strings.Builder
	done := make(chan error, 1)
	go func() {
		defer client.Close()
		done <- ctl.Run(ctx, &model.List, &ctl.Env{API: client, JSON: asJSON, Stdout: &out, Stderr: &out})
	}()
	testutil.Settle(t)
	return func() string {
		cancel()
		testutil.Must(t, testutil.Receive(t, done))
		return out.String()
	}
}

func TestFollowEventsOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b, c := startListed(t, f, "a"), startListed(t, f, "b"), startListed(t, f, "c")
		time.Sleep(3 * time.Second)

		var all []string
		record := func(n *listedNode, count int) []string {
			for range count {
				all = append(all, fmt.Sprintf("mark-%04d", len(all)))
				_, _, err := n.Node().Admin().Cluster().StopTrace(t.Context(), admin.ThisNode, all[len(all)-1], "")
				testutil.Must(t, err)
			}
			return slices.Clone(all[len(all)-count:])
		}
		expect := func(output string, want []string) {
			t.Helper()
			got := regexp.MustCompile(`mark-\d+`).FindAllString(output, -1)
			slices.Sort(got)
			if !slices.Equal(got, want) || strings.Contains(output, "discarded") {
				t.Errorf("got %d events, want each of %d once:\n%.2000s", len(got), len(want), output)
			}
		}

		record(c, 2)
		followAll := startEventsCommand(t, startBalancer(t, a, b), false, "--follow")
		followFirst := startEventsCommand(t, startBalancer(t, a, b), true, "--follow")
		onA := record(a, 700)
		record(b, 700)
		time.Sleep(3 * time.Second)

		// The node is silent at first, is then declared dead, and returns with another ID.
		c.link.Unplug()
		record(c, 2)
		time.Sleep(10 * time.Second)
		c.link.PlugIn()
		record(startListed(t, f, "new"), 2)
		time.Sleep(30 * time.Second)

		output := followAll()
		expect(output, all)
		if !strings.Contains(output, "note: Node c (") {
			t.Error("the silent node is not named")
		}
		expect(followFirst(), onA)

		listAll, listFirst := startEventsCommand(t, startBalancer(t, a, b), false), startEventsCommand(t, startBalancer(t, a, b), true)
		time.Sleep(3 * time.Second)
		expect(listAll(), all)
		expect(listFirst(), onA)
	})
}
