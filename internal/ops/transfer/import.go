package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// importWorkers is how many sessions and retained messages are written at the same time. Each takes
// several round trips to the store.
const importWorkers = 64

// Errors of an import that has changed nothing.
var (
	ErrBusy        = errors.New("another import is running on this node")
	ErrLegacyNodes = errors.New("a node of version 0.2 is running, and it cannot deliver imported messages; upgrade all nodes first")
)

// ImportOptions modify an import.
type ImportOptions struct {
	// AnyUser ignores the owners in the file. Each session then belongs to the first client that
	// resumes it.
	AnyUser bool
	// Again ignores the journal of earlier imports of the same file.
	Again bool
	// Progress, if not nil, is called about once per second, on the caller's goroutine.
	Progress func(Report)
}

// importer is one run of Import. The goroutine that reads the file appends the carriers, so that
// they are in order. Workers do everything else.
type importer struct {
	Options
	ImportOptions
	file    io.ReaderAt
	journal *journal
	clock   clock
	run     string // see carrier.Topic
	workers *errgroup.Group
	writing *semaphore.Weighted // the bytes of the messages that workers hold; see reserve
	// the clients may have used their sessions since the export, at its source or after an import
	rolledBack bool

	// Only the reading goroutine uses these fields.
	messages []*[messagePage]message // see messageWithID
	small    map[*message]*carried   // see cacheSmall
	backlogs int                     // how many have been begun
	current  *backlog                // gets the next Pending records; nil if they are skipped
	// the sessions that wait for importPostponed, at most MaxSessions
	postponed []*backlog
	// the number of delayed messages in the file, and the total that counts toward MaxDelayed
	delayedRecords int
	delayedUsed    delayed.Limits
	// the records that wait for mergeUsers
	users, tombstones []users.Record

	groupsMu sync.Mutex          // held while a member of a shared subscription is written
	groups   map[string]*backlog // by filter, until a member takes the backlog over

	mu       sync.Mutex
	report   Report
	admitted int64     // sessions that count toward MaxSessions but may not be in the store yet
	created  sync.Cond // signaled when admitted falls
}

// ImportFrom copies an export to a temporary file, and imports it if it is valid.
func (t *Transfer) ImportFrom(ctx context.Context, in io.Reader, o ImportOptions) (*Report, error) {
	f, err := TempFile(t.opts.Dir)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // the contents are no longer needed
	spool := &spoolWriter{file: f, budget: t.opts.WriteCopy}
	if err := exportfile.VerifyChecksum(io.TeeReader(in, spool)); err != nil {
		return nil, cmp.Or(spool.err, err)
	}
	if _, err := Verify(io.NewSectionReader(f, 0, math.MaxInt64)); err != nil {
		return nil, err
	}
	return t.Import(ctx, f, o)
}

// spoolWriter writes a temporary file within the store's disk budget.
type spoolWriter struct {
	file   io.Writer
	budget Budget
	err    error // so that a failed write is not reported as a bad export
}

// Write implements io.Writer.
func (w *spoolWriter) Write(p []byte) (n int, err error) {
	n, err = w.budget.write(w.file, p)
	if err != nil {
		w.err = fmt.Errorf("store a copy of the file: %w", err)
	}
	return n, err
}

// Import imports an export that has passed Verify. It never replaces a session or a retained
// message. After an error, each item has been imported either completely or not at all, and another
// call imports the rest.
func (t *Transfer) Import(ctx context.Context, file io.ReaderAt, o ImportOptions) (_ *Report, err error) {
	if !t.importing.TryLock() {
		return nil, ErrBusy
	}
	defer t.importing.Unlock()
	if c := t.opts.Cluster; c != nil {
		if err := c.CheckComplete(); err != nil {
			return nil, err
		}
		if !c.AllSupport(store.FeatureImports) {
			return nil, ErrLegacyNodes
		}
	}
	r, err := exportfile.NewReader(io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	if r.Header.Version == exportfile.VersionWithUsers {
		if err := t.checkUsers(ctx, file); err != nil {
			return nil, err
		}
	}
	im := &importer{Options: t.opts, ImportOptions: o, file: file, run: rand.Text()[:12], groups: map[string]*backlog{}}
	im.created.L = &im.mu
	im.writing, im.small = semaphore.NewWeighted(im.batchBytes()), map[*message]*carried{}
	im.clock = t.importClock(r.Header.Created)
	im.rolledBack = !r.Header.Stopped || o.Again
	if im.NoJournal {
		im.journal = new(journal)
	} else {
		im.journal, err = openJournal(im.Dir, r.Header.ID, o.Again)
		if err != nil {
			return nil, err
		}
	}
	im.journal.budget = im.WriteJournal
	defer func() { err = errors.Join(err, im.journal.close()) }()
	if im.BeginImport != nil {
		end := im.BeginImport()
		defer func() { err = errors.Join(err, end()) }()
	}
	if im.Imported != nil {
		defer im.Imported(ctx)
	}
	if err := im.readAll(ctx, r); err != nil {
		if errors.Is(err, store.ErrTopic) {
			err = fmt.Errorf("imported messages are stored in defaultTopic: %w", err)
		}
		return nil, err
	}
	if err := im.importPostponed(ctx); err != nil {
		return nil, err
	}
	if err := im.importDelayed(ctx); err != nil {
		return nil, err
	}
	for _, g := range im.groups {
		g.leaveOut(im, "no member of the shared subscription was imported")
	}
	t.recordImport(r.Header.ID)
	im.report.Done = true
	return &im.report, nil
}

// readAll imports all records, and waits for the workers.
func (im *importer) readAll(parent context.Context, r *exportfile.Reader) error {
	workers, ctx := errgroup.WithContext(parent)
	workers.SetLimit(importWorkers)
	im.workers = workers
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var err error
	for err == nil {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-tick.C:
			im.reportProgress()
		default:
			err = im.readRecord(ctx, r)
		}
	}
	if im.current != nil { // it is incomplete, so its carriers stay unused
		_ = im.current.wait() // err is the cause
	}
	if failed := workers.Wait(); failed != nil || errors.Is(err, io.EOF) {
		return failed
	}
	return err
}

func (im *importer) readRecord(ctx context.Context, r *exportfile.Reader) error {
	rec, err := r.Next()
	if err == nil && rec.User != nil {
		return im.addUser(ctx, rec.User)
	}
	if err := im.mergeUsers(ctx); err != nil { // the last batch
		return err
	}
	switch {
	case errors.Is(err, io.EOF):
		im.endBacklog()
		return err
	case err != nil:
		return err
	case rec.Message != nil:
		im.define(rec.Message, r.Extent())
		return nil
	case rec.Pending != nil:
		return im.addPending(rec.Pending)
	case rec.Delayed != nil:
		im.delayedRecords++
		return nil
	case rec.LeftOut != nil:
		im.leaveOut(rec.LeftOut.What, rec.LeftOut.Name, rec.LeftOut.Reason)
		return nil
	}
	im.endBacklog()
	switch {
	case rec.Session != nil:
		return im.beginSession(rec.Session)
	case rec.Group != nil:
		im.beginGroup(rec.Group)
	default:
		release := im.reserve(r.Extent())
		im.workers.Go(func() error {
			defer release()
			return im.importRetained(ctx, rec.Retained)
		})
	}
	return nil
}

// reserve waits until the workers have room for a record. One that is larger than BatchBytes has
// to be the only one.
func (im *importer) reserve(record exportfile.Extent) (release func()) {
	size := min(int64(record.Length), im.batchBytes())
	_ = im.writing.Acquire(context.Background(), size) // every worker ends when the import does
	return func() { im.writing.Release(size) }
}

// endBacklog is called after the last Pending record of a session or group.
func (im *importer) endBacklog() {
	b := im.current
	im.current = nil
	switch {
	case b == nil:
	case b.session != nil && awaitsRetained(b.session) && int64(len(im.postponed)) < im.MaxSessions:
		im.workers.Go(b.wait)
		im.postponed = append(im.postponed, b)
	case b.session != nil:
		im.workers.Go(func() error { return im.importSession(b) })
	default:
		im.workers.Go(b.wait)
		im.groupsMu.Lock()
		defer im.groupsMu.Unlock()
		im.groups[b.owner] = b
	}
}

func (im *importer) importRetained(ctx context.Context, r *exportfile.Retained) error {
	m := r.Stored()
	m.QoS, m.Retain, m.Origin, m.Expires = r.QoS, true, r.Origin, im.clock.toStore(r.Expires)
	if m.Origin == 0 && r.Client != "" {
		m.Origin = store.OriginOf(r.Client)
	}
	if im.isRepeated(aRetained, m.Topic) {
		return nil
	}
	reason, err := im.retain(ctx, r, m)
	switch {
	case errors.Is(err, store.ErrQuota):
		reason = "there are too many retained messages (maxRetainedTopicNum, maxRetainedBytes)"
	case errors.Is(err, store.ErrTooLarge):
		reason = reasonTooLarge
	case store.IsForeignTopic(err):
		reason = reasonForeign
	case err != nil:
		return fmt.Errorf("retained message %.200q: %w", m.Topic, err)
	}
	if reason != "" {
		im.leaveOut(aRetained, m.Topic, reason)
		return nil
	}
	im.count(func(r *Report) { r.Retained++ })
	return im.journal.add(aRetained, m.Topic)
}

// retain stores a retained message, or returns the reason for leaving it out.
func (im *importer) retain(ctx context.Context, r *exportfile.Retained, m *store.Message) (reason string, err error) {
	switch {
	case !im.Retain:
		return "retained messages are disabled (enableMetaModule)", nil
	case im.clock.hasPassed(r.Expires):
		return reasonExpired, nil
	case !session.Publishable(m.Topic, ""):
		return reasonReserved, nil
	}
	existing, _, err := store.FindRetainedAfterLag(ctx, im.Store, m.Topic, "", nil, 0)
	if len(existing) > 0 || err != nil {
		return "the topic already has a retained message", err
	}

	// The message was accepted long ago, so its user's share must not refuse it now.
	byOperator := *m
	byOperator.Publisher = store.Publisher{}
	if err := im.Store.RoomToRetain(&byOperator); err != nil {
		return "", err
	}
	_, err = store.Await(func(done store.Completion) { im.Store.SetRetained(m, done, 0) })
	return "", err
}

const (
	reasonExpired  = "it has expired"
	reasonTooLarge = "it is too large for the store"
	reasonForeign  = "its RocketMQ topic does not belong to MQTT (staticFirstTopics)"
	reasonReserved = "its first level is reserved"
)

// isRepeated reports whether an earlier import has imported the item, and counts it if so.
func (im *importer) isRepeated(what, name string) bool {
	if !im.journal.has(what, name) {
		return false
	}
	im.count(func(r *Report) { r.Repeated++ })
	return true
}

func (im *importer) count(update func(*Report)) {
	im.mu.Lock()
	defer im.mu.Unlock()
	update(&im.report)
}

func (im *importer) leaveOut(what, name, reason string) {
	im.count(func(r *Report) { r.LeaveOut(what, name, reason, 1) })
}

func (im *importer) reportProgress() {
	var counts Report
	im.count(func(r *Report) { counts = *r })
	counts.LeftOut = nil
	if im.Progress != nil {
		im.Progress(counts)
	}
}

// newBacklog returns an empty backlog with its own carrier topic.
func (im *importer) newBacklog(owner string) *backlog {
	im.backlogs++
	return &backlog{Imported: store.Imported{Topic: carrier.Topic(im.run, im.backlogs)}, owner: owner}
}

// TempFile returns an empty file in dir that disappears when it is closed or the process ends.
func TempFile(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "rocketmqtt-import-*")
	if err == nil {
		_ = os.Remove(f.Name()) // fails only on Windows, where the file then stays behind
	}
	return f, err
}
