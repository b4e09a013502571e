package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// Top is the top command.
type Top struct {
	nodesFlag
	Sort  string `enum:"lag,in,out,unacked" default:"lag" help:"Sort clients by lag, in, out or unacked."`
	Count int    `short:"n" default:"20" help:"Number of clients to show, up to 1,000."`
	Once  bool   `help:"Print once and exit. This is the default if the output is not a terminal."`
}

// topInterval is the time between two refreshes.
const topInterval = 2 * time.Second

// Help returns the text that is printed after the usage line.
func (*Top) Help() string {
	return "Queries the running node, or all nodes of a cluster. LAG is the number of log records by which a client is behind, " +
		"including records of other topics. UNACKED is the number of messages that it has not acknowledged."
}

// topStats holds the data that top displays.
type topStats struct {
	Overview admin.Overview `json:"overview"`
	Nodes    []admin.Node   `json:"nodes"`
	Clients  []admin.Busy   `json:"clients"`

	allNodes bool
	notes    []string // about the nodes that Clients does not cover
}

// Execute implements Command.
func (t *Top) Execute(ctx context.Context, e *Env) error {
	if err := checkCount(t.Count, 1); err != nil {
		return err
	}
	const home = "\x1b[H\x1b[J" // moves the cursor to the top and clears the screen
	live := !t.Once && e.Terminal
	for {
		found, err := t.fetchStats(ctx, e.API, t.selector(e))
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case e.JSON:
			e.notes(found.notes)
			return e.printJSON(found)
		}
		if err := e.write(when(live, home) + found.String()); err != nil || !live || !syncutil.Sleep(ctx, topInterval) {
			return err
		}
	}
}

func (t *Top) fetchStats(ctx context.Context, a *apiclient.Client, node string) (*topStats, error) {
	found := topStats{allNodes: node == admin.AllNodes}
	by := map[string]string{"lag": admin.ByLag, "in": admin.ByReceived, "out": admin.BySent, "unacked": admin.ByUnacknowledged}[t.Sort]
	if err := a.Get(ctx, "/overview", nil, &found.Overview); err != nil {
		return nil, err
	}
	if err := a.Get(ctx, "/nodes", nil, &found.Nodes); err != nil {
		return nil, err
	}
	found.Nodes = slices.DeleteFunc(found.Nodes, func(n admin.Node) bool { return n.State == admin.NodeDead })
	a.TakeNotes() // The headline says what it covers.

	query := params("by", by, "limit", fmt.Sprint(t.Count), "node", node)
	err := a.Get(ctx, "/clients/top", query, &found.Clients)
	if err == nil && len(found.Clients) == 0 && by != admin.BySent {
		// the chosen sort order yields no clients, so show the ones that receive the most messages
		query.Set("by", admin.BySent)
		err = a.Get(ctx, "/clients/top", query, &found.Clients)
	}
	found.notes = a.TakeNotes()
	return &found, err
}

// headline returns the totals of the cluster if all nodes are selected, and otherwise the totals of
// the node that answers.
func (f *topStats) headline() string {
	o := &f.Overview
	nodes, remark := termtext.Plural(len(f.Nodes), "node"), when(len(f.Nodes) > 1, "(totals for "+o.Node+" only)")
	load := admin.Load{Clients: o.Clients, Rates: o.Rates, Lag: o.Lag, ConsumerLag: o.ConsumerLag, Unacknowledged: o.Unacknowledged}
	if t := o.Cluster; t != nil && f.allNodes {
		nodes, load = t.Summary(), t.Load
		remark = when(len(t.Omitted) > 0, "(totals omit "+t.OmittedLabels()+")")
	}

	figures := fmt.Sprintf("%s clients  in %s/s  out %s/s  lag %s  unacked %s", number(load.Clients),
		perSecond(load.Rates.Received), perSecond(load.Rates.Sent), number(load.LargestLag()), number(load.Unacknowledged))
	dropped := when(load.Rates.Dropped > 0, "dropped "+perSecond(load.Rates.Dropped)+"/s")
	return join("  ", nodes, figures, dropped, termtext.Escape(remark))
}

// String renders one screen.
func (f *topStats) String() string {
	var b strings.Builder
	b.WriteString(f.headline() + "\n")
	for _, p := range f.Overview.Problems {
		text := when(len(f.Nodes) > 1, f.Overview.Node+": ") + p.Text
		fmt.Fprintf(&b, "%s\n    %s\n", termtext.Escape(text), termtext.Escape(p.Hint))
	}
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	if len(f.Clients) > 0 {
		// writes to a strings.Builder cannot fail
		_, _ = fmt.Fprintln(table, "IN/s\tOUT/s\tLAG\tUNACKED\t"+when(f.Clients[0].NodeID != "", "NODE\t")+"  CLIENT")
	}
	for _, c := range f.Clients {
		node := when(c.NodeID != "", termtext.Escape(nodeLabel(c.NodeID, c.NodeName))+"\t")
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s  %s\n",
			perSecond(c.Received), perSecond(c.Sent), number(c.Lag), number(c.Unacknowledged), node, termtext.Escape(c.ID))
	}
	_ = table.Flush()
	for _, note := range f.notes {
		fmt.Fprintf(&b, "note: %s\n", termtext.Escape(note))
	}
	return b.String()
}
