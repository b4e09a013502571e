package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/mosquittodb"
)

// busyInterval is the time between the calls of Control.Busy.
const busyInterval = 5 * time.Second

// ConversionOptions returns the options for a mosquitto.db that follow from the configuration.
func ConversionOptions(c *config.Config) mosquittodb.Options {
	o := mosquittodb.Options{Bridges: map[string]string{}, LocalIDs: map[string]string{}}
	o.Anonymous = slices.ContainsFunc(c.AllListeners(), func(l *config.Listener) bool { return l.AllowAnonymous })
	for name, b := range c.Bridges {
		o.Bridges[name] = b.ClientID
		if b.LocalClientID != "" {
			o.LocalIDs[b.LocalClientID] = name
		}
	}
	return o
}

// importAtStartup imports n.database into a node whose bridges and listeners have yet to start.
func (n *Node) importAtStartup(ctx context.Context) error {
	n.noteStep(ctx, "import mosquitto's database")
	defer n.reportBusy(ctx)()
	return n.importDatabase(ctx, n.newTransfer(n.sessions.SharedGroups()))
}

// reportBusy calls Control.Busy periodically, until stop is called.
func (n *Node) reportBusy(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if busy := n.control.Busy; busy != nil {
		running.Go(func() {
			for busy(); syncutil.Sleep(ctx, busyInterval); {
				busy()
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// importDatabase imports n.database as mosquitto would load it. mosquitto starts empty if the file
// is missing or empty, refuses a damaged one, and ignores the mosquitto.db.new of an interrupted
// save.
func (n *Node) importDatabase(ctx context.Context, t *transfer.Transfer) error {
	const giveUp = "or move it away to start without its sessions and messages"
	f, err := os.Open(n.database)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w; let user %d read the file, %s", errors.Unwrap(err), os.Geteuid(), giveUp)
	}
	defer f.Close() //nolint:errcheck // read-only
	info, err := f.Stat()
	if err != nil {
		return err
	}

	log := n.log.With("file", n.database)
	doubt := func(err error) { log.Warn("mosquitto's database may be incomplete", "err", err) }
	if info.Size() == 0 {
		doubt(errors.New("the file is empty"))
		return nil
	}
	o := ConversionOptions(n.cfg)
	o.Saved, o.Incomplete, o.Doubt = info.ModTime(), true, doubt
	log = log.With("age", max(time.Since(o.Saved), 0).Round(time.Second))
	log.Info("importing mosquitto's database", "bytes", info.Size())

	export, w := io.Pipe()
	var converting sync.WaitGroup
	converting.Go(func() { w.CloseWithError(mosquittodb.Convert(w, io.NewSectionReader(f, 0, info.Size()), o)) })
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // this ends the conversion
	report, err := t.ImportFrom(ctx, export, transfer.ImportOptions{})
	_ = export.Close() // cannot fail
	converting.Wait()
	if errors.Is(err, mosquittodb.ErrInvalid) {
		return fmt.Errorf("%w; replace the file with a good copy, %s", err, giveUp)
	}
	if err != nil {
		return err
	}

	for _, l := range report.LeftOut {
		const examples = 20
		log.Warn("left out a part of mosquitto's database", "what", l.What, "count", l.Count, "why", l.Reason,
			"names", l.Names[:min(len(l.Names), examples)])
	}
	log.Info("imported mosquitto's database", "sessions", report.Sessions, "subscriptions", report.Subscriptions,
		"pending", report.Pending, "retained", report.Retained)
	return nil
}
