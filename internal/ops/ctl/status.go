package ctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Status is the status command.
type Status struct{}

// The exit statuses of Status. 2 is taken by usage errors.
const (
	exitFailing  ExitStatus = 1
	exitDegraded ExitStatus = 3
)

// Help returns the text that is printed after the usage line.
func (*Status) Help() string {
	return "Exits with status 0 if the node is healthy, 3 if it serves clients but has a problem, " +
		"and 1 if it does not serve clients, does not accept messages, or cannot be reached. " +
		"In a cluster, the other nodes are listed too, but do not affect the exit status."
}

// Execute implements Command.
func (*Status) Execute(ctx context.Context, e *Env) error {
	e.API.NoStartupWait = true // a startup is a state to report
	var found object[admin.Overview]
	if err := e.API.Get(ctx, "/overview", nil, &found); err != nil {
		return err
	}
	o, r := &found.value, &found.value.Rates
	health, result := "failing", error(exitFailing)
	switch o.Health {
	case "well":
		health, result = "healthy", nil
	case "look":
		health, result = "degraded", exitDegraded
	}
	var d details
	d.add("Health", health)
	d.add("Draining", o.Drain.Text())
	for _, p := range o.Problems {
		d.add("Problem", join(": ", p.Name, p.Text))
		d.add("  Response", p.Response)
		d.add("  Remedy", p.Hint)
	}
	d.add("Node", o.Node)
	d.add("Version", o.Version)
	d.addf("Started", "%s (%s ago)", timestamp(&o.Started), age(&o.Started))
	for _, l := range o.Listeners {
		d.addListener(&l)
	}
	d.add("Store", join("; ", o.Store, o.Durability))
	d.addf("Clients", "%s on this node, with %s", number(o.Clients), termtext.Plural(o.Subscriptions, "subscription"))
	d.addf("Sessions", "%s persistent, %s offline", number(o.Sessions), number(o.Offline))
	d.add("Retained", number(o.Retained))
	d.addf("Messages", "in %s/s, out %s/s, refused %s/s, dropped %s/s",
		perSecond(r.Received), perSecond(r.Sent), perSecond(r.PublishesRefused), perSecond(r.Dropped))
	d.addf("Connections", "accepted %s/s, refused %s/s", perSecond(r.Connects), perSecond(r.Refused))
	lag := number(o.Lag)
	if o.ConsumerLag > o.Lag {
		lag = number(o.ConsumerLag) + " (a bridge or webhook)"
	}
	d.addf("Delivery", "%s catching up, largest lag %s, %s unacknowledged", number(o.Behind), lag, number(o.Unacknowledged))
	if err := e.describe(found, d); err != nil || e.JSON || o.Cluster == nil {
		return cmp.Or(err, result)
	}

	e.API.TakeNotes() // they say that the overview omits the nodes that follow
	var nodes []admin.Node
	if err := e.API.Get(ctx, "/nodes", nil, &nodes); err != nil {
		e.note("note: The other nodes cannot be listed: %v", err)
		return result
	}
	return cmp.Or(e.write("\n"), e.printCluster(nodes, o.Problems), result)
}

// addListener appends a line such as "MQTT  tls, port 8883 on all addresses".
func (d *details) addListener(l *admin.Listener) {
	label := cmp.Or(map[string]string{"mqtt": "MQTT", "console": "Console", "metrics": "Metrics"}[l.Service], "Listener")
	hosts := strings.Join(l.Hosts, ", ")
	if hosts == "" || hosts == "*" {
		hosts = "all addresses"
	}
	where := fmt.Sprintf("port %d on %s", l.Port, hosts)
	if l.Socket != "" {
		where = "Unix socket " + l.Socket
	}
	d.addf(label, "%s, %s%s", l.Protocol, where, when(l.Name != "" && l.Name != l.Protocol, " (listener "+l.Name+")"))
}

// Stats is the stats command.
type Stats struct {
	nodeFlag
	Span   string   `enum:"hour,day" default:"hour" help:"The last hour in steps of 10 seconds, or the last day in steps of a minute."`
	Series []string `arg:"" optional:"" help:"Series to print, such as clients, received, sent, lag or memory. Default: all."`
}

// Help returns the text that is printed after the usage line.
func (*Stats) Help() string {
	return "Messages, bytes and connections are rates per second, cpu is in cores, and memory is in bytes. " +
		"The node keeps these figures in memory, so they begin at its startup."
}

// Execute implements Command.
func (c *Stats) Execute(ctx context.Context, e *Env) error {
	var all admin.Series
	if err := e.API.Get(ctx, "/history", params("span", c.Span, "node", c.Node), &all); err != nil {
		return err
	}
	known, names := slices.Sorted(maps.Keys(all.Values)), c.Series
	if len(names) == 0 {
		names = known
	}
	chosen := admin.Series{Times: all.Times, Values: map[string][]float32{}, Coverage: all.Coverage}
	for _, name := range names {
		if !slices.Contains(known, name) || len(all.Values[name]) != len(all.Times) {
			return UsageError(fmt.Sprintf("the node has no series %q\nchoose from %q", name, strings.Join(known, " ")))
		}
		chosen.Values[name] = all.Values[name]
	}
	if e.JSON {
		return e.printJSON(chosen)
	}
	if len(all.Times) == 0 {
		e.note("The node has not taken a sample yet.")
		return nil
	}
	var t table
	t.add(append([]string{"TIME"}, names...)...)
	for i, at := range all.Times {
		row := []string{timestamp(new(time.Unix(at, 0)))}
		for _, name := range names {
			if v := float64(all.Values[name][i]); v < 100 {
				row = append(row, fmt.Sprintf("%.3g", v))
			} else {
				row = append(row, perSecond(v))
			}
		}
		t.add(row...)
	}
	return e.write(t.flush())
}
