package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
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

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/mosquittodb"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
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
	if err == nil && dynsec.Matches(startOf(file)) && !exportfile.Matches(startOf(file)) {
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

// open returns the uncompressed input in a form that can be read more than once. saved is when the
// input was last modified, if it is a file.
func (c *importCommand) open() (file *io.SectionReader, saved time.Time, err error) {
	f := os.Stdin
	if c.File != "-" {
		f, err = os.Open(c.File)
		if err != nil {
			return nil, saved, errors.Unwrap(err) // the caller adds the name
		}
		c.opened = append(c.opened, f)
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, saved, err
	case info.IsDir():
		return nil, saved, errors.New("this is a directory; name the file in it")
	case info.Mode().IsRegular():
		file, saved = io.NewSectionReader(f, 0, info.Size()), info.ModTime()
	default:
		file, err = c.spool(func(w io.Writer) error { _, err := io.Copy(w, f); return err })
	}
	if err != nil || !bytes.HasPrefix(startOf(file), []byte("\x1f\x8b")) {
		return file, saved, err
	}
	zipped, err := gzip.NewReader(file)
	if err == nil {
		file, err = c.spool(func(w io.Writer) error { _, err := io.Copy(w, zipped); return err }) //nolint:gosec // the operator's own file
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the compressed file is truncated")
	}
	return file, saved, err
}

// spool returns what write writes, in a temporary file.
func (c *importCommand) spool(write func(io.Writer) error) (*io.SectionReader, error) {
	f, err := transfer.TempFile(os.TempDir())
	if err != nil { // a container may have no writable directory except dataDir
		cfg, _, invalid := c.load()
		if invalid != nil {
			return nil, err
		}
		f, err = transfer.TempFile(cfg.Store.DataDir)
		if err != nil {
			f, err = transfer.TempFile(node.ScratchDir(cfg))
		}
		if err != nil {
			return nil, err
		}
	}
	c.opened = append(c.opened, f)
	if err := write(f); err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekCurrent)
	return io.NewSectionReader(f, 0, size), err
}

// startOf returns the first bytes of a file. Whatever reads the file next reports a read error.
func startOf(file *io.SectionReader) []byte {
	start := make([]byte, 4096)
	n, _ := file.ReadAt(start, 0)
	return start[:n]
}

// rewound returns a reader for file that is at its beginning.
func rewound(file *io.SectionReader) io.Reader { return io.NewSectionReader(file, 0, file.Size()) }

// prepare converts the input to an export if necessary, and verifies it.
func (c *importCommand) prepare(file *io.SectionReader, saved time.Time) (_ *io.SectionReader, _ *transfer.Report, err error) {
	switch start, db := startOf(file), file; {
	case len(start) == 0:
		return nil, nil, errors.New("the file is empty")
	case mosquittodb.Matches(start):
		file, err = c.spool(func(w io.Writer) error {
			o := mosquittodb.Options{Saved: saved, Incomplete: c.Incomplete}
			o.Bridges, o.LocalIDs = c.bridges()
			return mosquittodb.Convert(w, db, o)
		})
	case userfile.Matches(start):
		return nil, nil, errors.New("this is a list of users; import it into a running broker with rocketmqtt users import")
	case textfile.CheckPasted(start) != nil:
		return nil, nil, textfile.CheckPasted(start)
	case !exportfile.Matches(start):
		return nil, nil, errors.New("this is not an export, a mosquitto.db or a dynamic-security.json, or it is truncated; " +
			"for the archive of a backup, use rocketmqtt restore")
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

// bridges returns the values of mosquittodb.Options.Bridges and LocalIDs. An invalid configuration
// is reported later, when the import needs it.
func (c *importCommand) bridges() (remoteIDs, localIDs map[string]string) {
	remoteIDs, localIDs = map[string]string{}, map[string]string{}
	if cfg, _, err := c.load(); err == nil {
		for name, b := range cfg.Bridges {
			remoteIDs[name] = b.ClientID
			if b.LocalClientID != "" {
				localIDs[b.LocalClientID] = name
			}
		}
	}
	return remoteIDs, localIDs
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
