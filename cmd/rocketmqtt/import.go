package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/mosquittodb"
)

type importCommand struct {
	transferFlags
	File       string `arg:"" help:"An export, a mosquitto.db or a dynamic-security.json, or - for standard input. It may be compressed with gzip."`
	DryRun     bool   `help:"Check the file and print what it contains, without changing anything."`
	AnyUser    bool   `help:"Ignore the sessions' owners. Each session then belongs to the first user that resumes it."`
	Again      bool   `help:"Also import the items that an earlier import of this file created and that no longer exist."`
	Incomplete bool   `help:"Import a mosquitto.db even though it seems to be truncated or outdated."`
	securityFlags

	opened []*os.File
}

// Help returns the text that is printed after the usage line.
func (*importCommand) Help() string {
	return "The broker may be running or stopped. Existing sessions and retained messages are never replaced, " +
		"so an interrupted import can simply be repeated. Users are merged, and deleted users stay deleted. " +
		"Example: rocketmqtt import /var/lib/mosquitto/mosquitto.db"
}

func (c *importCommand) run(stdout, stderr io.Writer) (code int) {
	defer func() {
		for _, f := range c.opened {
			_ = f.Close() // none of them holds a result
		}
	}()
	c.locate(toFill) // reading the file can already need the configuration
	file, saved, err := c.open()
	if err == nil && isSecurityFile(startOf(file)) {
		return reportError(stderr, c.importSecurity(file, stdout))
	}
	var report *transfer.Report
	if err == nil {
		file, report, err = c.prepare(file, saved)
	}
	if err != nil {
		return reportError(stderr, fmt.Errorf("%s: %w\nnothing was imported", c.File, err))
	}
	if c.DryRun {
		return reportError(stderr, c.print(stdout, "the file contains", report))
	}
	ctx, stop := transferContext()
	defer stop()
	a, cfg, err := c.connect(toFill, stderr)
	if err != nil {
		return reportError(stderr, err)
	}
	if !c.JSON {
		printLocations(stderr, cfg, "-")
	}
	report, err = c.importExport(ctx, a, file, stderr)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted; run the same command again to continue")
	}
	if err == nil {
		err = c.print(stdout, "imported", report)
	}
	return reportError(stderr, err)
}

// prepare converts a mosquitto.db to an export, and verifies the export.
func (c *importCommand) prepare(file *io.SectionReader, saved time.Time) (_ *io.SectionReader, _ *transfer.Report, err error) {
	if db := file; mosquittodb.Matches(startOf(db)) {
		file, err = c.spool(func(w io.Writer) error {
			var o mosquittodb.Options
			// An invalid configuration is reported later, when the import needs it.
			if cfg, _, err := c.load(); err == nil {
				o = node.ConversionOptions(cfg)
			}
			o.Saved, o.Incomplete = saved, c.Incomplete
			return mosquittodb.Convert(w, db, o)
		})
	}
	if errors.Is(err, mosquittodb.ErrIncomplete) {
		err = fmt.Errorf("%w\nstop mosquitto, and use the file that it then writes; if there is no better file, pass --incomplete", err)
	}

	if err == nil {
		err = exportfile.VerifyChecksum(rewound(file))
	}
	if err != nil {
		return nil, nil, err
	}
	report, err := transfer.Verify(rewound(file))
	return file, report, err
}

// importExport imports an export into the running node or, if there is none, into its store.
func (c *importCommand) importExport(
	ctx context.Context, a *apiclient.Client, file *io.SectionReader, stderr io.Writer,
) (report *transfer.Report, err error) {
	progress := importProgress(stderr)
	query := url.Values{"anyUser": {strconv.FormatBool(c.AnyUser)}, "again": {strconv.FormatBool(c.Again)}}
	body, err := a.Stream(ctx, http.MethodPost, "/import", query, rewound(file))
	if errors.Is(err, apiclient.ErrNoLocalNode) {
		err = c.withoutNode(ctx, stderr, nil, func(t *transfer.Transfer) (err error) {
			report, err = t.Import(ctx, file, transfer.ImportOptions{AnyUser: c.AnyUser, Again: c.Again, Progress: progress})
			if explained := new(admin.Error); errors.As(admin.ExplainTransferError(err), &explained) {
				return fmt.Errorf("%w\n%s", explained, explained.Hint)
			}
			return err
		})
		return report, err
	}
	if err != nil {
		return nil, err
	}
	defer body.Close() //nolint:errcheck // read-only
	for lines := json.NewDecoder(bufio.NewReader(body)); ; {
		report = new(transfer.Report)
		if err := lines.Decode(report); err != nil || report.Done {
			return report, err
		}
		progress(*report)
	}
}

// importProgress returns a function that prints a progress report now and then.
func importProgress(w io.Writer) func(transfer.Report) {
	const interval = 5 * time.Second
	last := time.Now()
	return func(r transfer.Report) {
		if time.Since(last) >= interval {
			last = time.Now()
			// the import does not depend on it
			_, _ = fmt.Fprintf(w, "so far: %s\n", formatTransferCounts(&r))
		}
	}
}
