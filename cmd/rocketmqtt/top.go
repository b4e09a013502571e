package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type topCommand struct {
	nodeFlags
	Sort  string `enum:"lag,in,out,unacked" default:"lag" help:"Sort clients by lag, in, out or unacked."`
	Count int    `short:"n" default:"20" help:"Number of clients to show."`
	Once  bool   `help:"Print once and exit. This is the default if the output is not a terminal."`
}

// topInterval is the time between two refreshes.
const topInterval = 2 * time.Second

// Help returns the text that is printed after the usage line.
func (*topCommand) Help() string {
	return "Queries the running node. LAG is the number of log records by which a client is behind. " +
		"UNACKED is the number of messages that it has not acknowledged."
}

// topStats holds the data that top displays.
type topStats struct {
	Overview admin.Overview `json:"overview"`
	Nodes    []admin.Node   `json:"nodes"`
	Clients  []admin.Busy   `json:"clients"`
}

func (t *topCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	a, err := t.connect()
	if err != nil {
		return reportError(stderr, err)
	}
	file, _ := stdout.(*os.File)
	live := !t.Once && !t.JSON && file != nil && term.IsTerminal(int(file.Fd())) //nolint:gosec // a file descriptor fits in an int
	for {
		found, err := t.fetchStats(ctx, a)
		if ctx.Err() != nil {
			return exitOK
		}
		if err == nil {
			err = t.show(stdout, found, live)
		}
		if err != nil {
			return reportError(stderr, err)
		}
		if !live || !sleep(ctx, topInterval) {
			return exitOK
		}
	}
}

func (t *topCommand) fetchStats(ctx context.Context, a *apiClient) (*topStats, error) {
	var found topStats
	by := map[string]string{"lag": admin.ByLag, "in": admin.ByReceived, "out": admin.BySent, "unacked": admin.ByUnacknowledged}[t.Sort]
	if err := a.get(ctx, "/overview", nil, &found.Overview); err != nil {
		return nil, err
	}
	if err := a.get(ctx, "/nodes", nil, &found.Nodes); err != nil {
		return nil, err
	}
	if err := a.get(ctx, "/clients/top", url.Values{"by": {by}, "limit": {fmt.Sprint(t.Count)}},
		&found.Clients); err != nil || len(found.Clients) > 0 {
		return &found, err
	}
	// the chosen sort order yields no clients, so show the clients that receive the most messages
	return &found, a.get(ctx, "/clients/top", url.Values{"by": {admin.BySent}, "limit": {fmt.Sprint(t.Count)}}, &found.Clients)
}

func (t *topCommand) show(stdout io.Writer, found *topStats, live bool) error {
	if t.JSON {
		return json.NewEncoder(stdout).Encode(found)
	}
	const home = "\x1b[H\x1b[J" // moves the cursor to the top and clears the screen
	text := found.String()
	if live {
		text = home + text
	}
	_, err := io.WriteString(stdout, text)
	return err
}

// String renders one screen.
func (f *topStats) String() string {
	var b strings.Builder
	o := &f.Overview
	fmt.Fprintf(&b, "%s  %s clients  in %s/s  out %s/s  lag %s  unacked %s", plural(len(f.Nodes), "node"), thousands(o.Clients),
		thousands(int64(o.Rates.Received)), thousands(int64(o.Rates.Sent)), thousands(o.Lag), thousands(o.Unacknowledged))
	if o.Rates.Dropped >= 1 {
		fmt.Fprintf(&b, "  dropped %s/s", thousands(int64(o.Rates.Dropped)))
	}
	b.WriteString("\n")
	for _, p := range o.Problems {
		fmt.Fprintf(&b, "%s\n    %s\n", plainText(p.Text), plainText(p.Hint))
	}
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	if len(f.Clients) > 0 {
		// writes to a strings.Builder cannot fail
		_, _ = fmt.Fprintln(table, "IN/s\tOUT/s\tLAG\tUNACKED\t  CLIENT")
	}
	for _, c := range f.Clients {
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\t  %s\n",
			thousands(int64(c.Received)), thousands(int64(c.Sent)), thousands(c.Lag), thousands(int64(c.Unacknowledged)), plainText(c.ID))
	}
	_ = table.Flush()
	return b.String()
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
