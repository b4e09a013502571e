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
	Sort  string `enum:"lag,in,out,unacked" default:"lag" help:"What puts a client first: lag, in, out, unacked."`
	Count int    `short:"n" default:"20" help:"How many clients are shown."`
	Once  bool   `help:"Print once, and stop. So it is when the output is no terminal."`
}

// topEvery is the time between two looks.
const topEvery = 2 * time.Second

// Help is printed behind the usage.
func (*topCommand) Help() string {
	return "It asks the running node. LAG counts records of the log that a client is behind its end, UNACKED messages that it has not acknowledged."
}

// topAnswer is what top shows.
type topAnswer struct {
	Overview admin.Overview `json:"overview"`
	Nodes    []admin.Node   `json:"nodes"`
	Clients  []admin.Busy   `json:"clients"`
}

func (t *topCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	a, err := t.connect()
	if err != nil {
		return failure(stderr, err)
	}
	file, _ := stdout.(*os.File)
	live := !t.Once && !t.JSON && file != nil && term.IsTerminal(int(file.Fd())) //nolint:gosec // a descriptor fits
	for {
		found, err := t.fetchFigures(ctx, a)
		if ctx.Err() != nil {
			return exitStopped
		}
		if err == nil {
			err = t.show(stdout, found, live)
		}
		if err != nil {
			return failure(stderr, err)
		}
		if !live || !pause(ctx, topEvery) {
			return exitStopped
		}
	}
}

func (t *topCommand) fetchFigures(ctx context.Context, a *asker) (*topAnswer, error) {
	var found topAnswer
	by := map[string]string{"lag": admin.ByLag, "in": admin.ByReceived, "out": admin.BySent, "unacked": admin.ByUnacknowledged}[t.Sort]
	if err := a.get(ctx, "/overview", nil, &found.Overview); err != nil {
		return nil, err
	}
	if err := a.get(ctx, "/nodes", nil, &found.Nodes); err != nil {
		return nil, err
	}
	if err := a.get(ctx, "/clients/top", url.Values{"by": {by}, "limit": {fmt.Sprint(t.Count)}}, &found.Clients); err != nil || len(found.Clients) > 0 {
		return &found, err
	}
	return &found, a.get(ctx, "/clients/top", url.Values{"by": {admin.BySent}, "limit": {fmt.Sprint(t.Count)}}, &found.Clients) // nobody is behind
}

func (t *topCommand) show(stdout io.Writer, found *topAnswer, live bool) error {
	if t.JSON {
		return json.NewEncoder(stdout).Encode(found)
	}
	const home = "\x1b[H\x1b[J" // to the first line, and nothing below it
	text := found.String()
	if live {
		text = home + text
	}
	_, err := io.WriteString(stdout, text)
	return err
}

// String is a screen.
func (f *topAnswer) String() string {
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
		_, _ = fmt.Fprintln(table, "IN/s\tOUT/s\tLAG\tUNACKED\t  CLIENT") // b takes all
	}
	for _, c := range f.Clients {
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\t  %s\n", thousands(int64(c.Received)), thousands(int64(c.Sent)), thousands(c.Lag), thousands(int64(c.Unacknowledged)), plainText(c.ID))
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
