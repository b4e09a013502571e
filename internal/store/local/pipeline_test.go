package local_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// stage is a kind of operation that a test can observe, block or fail.
type stage int

const (
	logRead      stage = iota
	largeLogRead       // a read of more than 1 MiB, after the hook for logRead
	logWrite
	logSync
	tableRead    // a read from the view
	slowDelivery // the sink has a batch that begins with the topic "slow"
	stages
)

// diskHooks has a function for each stage, which runs before the operation and may fail it.
type diskHooks struct {
	mu     sync.Mutex
	before [stages]func() error
}

// on replaces the hook of a stage. nil removes it.
func (h *diskHooks) on(s stage, hook func() error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.before[s] = hook
}

func (h *diskHooks) fail(s stage, err error) { h.on(s, func() error { return err }) }

func (h *diskHooks) run(s stage) error {
	h.mu.Lock()
	hook := h.before[s]
	h.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook()
}

// hookedDisk runs hooks for the files of the log and the tables of the view.
type hookedDisk struct {
	vfs.FS
	hooks *diskHooks
}

func (d hookedDisk) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(path, opts...)
	return d.wrap(f, path), err
}

func (d hookedDisk) OpenReadWrite(path string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(path, c, opts...)
	return d.wrap(f, path), err
}

func (d hookedDisk) wrap(f vfs.File, path string) vfs.File {
	switch {
	case f == nil:
		return nil
	case d.PathBase(d.PathDir(path)) == local.LogDir:
		return hookedFile{f, d.hooks, logRead}
	case strings.HasSuffix(path, ".sst"):
		return hookedFile{f, d.hooks, tableRead}
	}
	return f
}

type hookedFile struct {
	vfs.File
	hooks *diskHooks
	read  stage
}

func (f hookedFile) ReadAt(p []byte, at int64) (int, error) {
	if err := f.hooks.run(f.read); err != nil {
		return 0, err
	}
	if f.read == logRead && len(p) > 1<<20 {
		if err := f.hooks.run(largeLogRead); err != nil {
			return 0, err
		}
	}
	return f.File.ReadAt(p, at)
}

// WriteAt stores half of the bytes of a write that fails.
func (f hookedFile) WriteAt(p []byte, at int64) (int, error) {
	if err := f.hooks.run(logWrite); err != nil {
		n, _ := f.File.WriteAt(p[:len(p)/2], at)
		return n, err
	}
	return f.File.WriteAt(p, at)
}

func (f hookedFile) Sync() error {
	if err := f.hooks.run(logSync); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f hookedFile) SyncData() error { return f.Sync() }

// pipeline is a store whose stages a test can block or fail.
type pipeline struct {
	*deliveries
	log     testutil.LogBuffer
	blocked []func() // the results of block
}

func withPipeline(t *testing.T, o local.Options, test func(*pipeline)) {
	t.Parallel()
	runPipeline(t, o, test)
}

func runPipeline(t *testing.T, o local.Options, test func(*pipeline)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipeline{deliveries: &deliveries{device: &device{T: t, disk: crashfs.New(1), opts: o, hooks: new(diskHooks)}}}
		p.opts.Logger = p.log.Logger()
		p.reopen()
		defer func() {
			for _, finish := range p.blocked {
				finish()
			}
			_ = p.Close() // the test may have failed the store
		}()
		test(p)
	})
}

// reopen opens the store, which must be closed.
func (p *pipeline) reopen() {
	p.Helper()
	p.open()
	p.Start(store.Events{Records: func(batch []store.Record) {
		if batch[0].Topic == "slow" {
			_ = p.hooks.run(slowDelivery) // the sink cannot fail
		}
		p.record(batch)
	}})
	synctest.Wait()
}

// block makes the operations of a stage wait until finish is called.
func (p *pipeline) block(s stage) (finish func()) {
	finished := make(chan struct{})
	p.hooks.on(s, func() error {
		<-finished
		return nil
	})
	finish = sync.OnceFunc(func() { close(finished) })
	p.blocked = append(p.blocked, finish)
	return finish
}

// submit appends a QoS 1 message, and returns when the store has done what it can.
func (p *pipeline) submit(name, payload string) store.Waiter {
	m, w := messageFrom("gate", name, 1, payload), store.NewWaiter()
	p.Append(&m, w, 0)
	synctest.Wait()
	return w
}

// submitOnLoop is submit on the goroutine of an event loop, which may commit the message itself.
// The channel is closed when the loop has its goroutine back.
func (p *pipeline) submitOnLoop(payload string) (w store.Waiter, returned chan struct{}) {
	m := messageFrom("gate", "t", 1, payload)
	w, returned = store.NewWaiter(), make(chan struct{})
	go func() {
		defer close(returned)
		onLoop{p.Store}.Append(&m, w, 0)
	}()
	synctest.Wait()
	return w, returned
}

// stallFinisher blocks the delivery of the message "a" while the committer stays free. The message
// "b" is then durable, and waits for its turn.
func (p *pipeline) stallFinisher() (finish func()) {
	finish = p.block(slowDelivery)
	// The committer hands a batch to the finisher only if the next one is waiting.
	finishSync := p.block(logSync)
	p.submit("slow", "a")
	p.submit("t", "b")
	finishSync()
	synctest.Wait()
	return finish
}

// answers is a store.BatchCompletion that reports each message separately.
type answers chan answer

type answer struct {
	store.Result
	token uint64
}

func newAnswers() answers { return make(answers, 100) }

func (a answers) Appended(token uint64, at store.Position, err error) {
	a <- answer{store.Result{At: at, Err: err}, token}
}

func (a answers) AppendedBatch(token uint64, at store.Position, n int) {
	for i := range uint64(n) {
		a.Appended(token+i, at, nil)
		if at.Offset >= 0 {
			at.Offset++
		}
	}
}

// take returns the answers so far.
func (a answers) take() (all []answer) {
	synctest.Wait()
	for len(a) > 0 {
		all = append(all, <-a)
	}
	return all
}

// appendAll appends the messages in as few batches as the store allows. Their tokens start at 0.
func appendAll(s *local.Store, done answers, messages ...store.Message) {
	for i := 0; i < len(messages); {
		i += s.AppendBatch(messages[i:], done, uint64(i))
	}
}
