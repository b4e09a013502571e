package model

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	// pause is the time between steps. It does not divide a second, so that the steps meet the
	// broker's timers in every phase.
	pause    = 70 * time.Millisecond
	idDigits = 6
)

var noise = sync.OnceValue(func() []byte {
	b := make([]byte, mb)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

// A world runs one script. A single goroutine plays the operator and all clients.
type world struct {
	history
	t     *testing.T
	began time.Time
	trace io.Writer // may be nil
	dir   string
	busy  bool // the brokers may still be working on the previous step

	net     *memnet.Network
	host    *memnet.Host // of the clients and the operator
	brokers []*broker
	links   []*link
	access  *access
	webhook *webhook
	clients []*client
	plans   map[string]*plan // by kind
	revised int              // the number of revisions that have been applied
	coverage

	seconds  <-chan time.Time // nil unless RocketMQ deletes messages
	warnings warningLog

	hasDiskErrors, hasUsers, readsOldMessages bool
}

// A finding is a violated guarantee.
type finding struct {
	kind   string // stays the same while the script is shrunk
	detail string
}

// run runs a script on a fake clock, and checks its history.
func run(t *testing.T, s script, trace io.Writer) []finding {
	found, _ := runAndList(t, s, trace)
	return found
}

// runAndList also returns the steps that were not skipped.
func runAndList(t *testing.T, s script, trace io.Writer) (found []finding, ran []performance) {
	dir, err := os.MkdirTemp("", "rocketmqtt-model-")
	testutil.Must(t, err)
	// If the broker panics or hangs, this file is left behind.
	testutil.Must(t, os.WriteFile(dir+"/script.txt", []byte(s.String()), 0o600))
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, dir, trace)
		defer func() {
			if r := recover(); r != nil {
				f, ok := r.(finding)
				if !ok {
					panic(r)
				}
				found = []finding{f}
			}
			w.close()
		}()
		w.start()
		for i, st := range s {
			if !st.declares() {
				w.readCountersBefore(s[i:])
				w.perform(st)
			}
		}
		ran = w.performed
		w.access.endExclusions()
		w.drain()
		w.warned = w.warnings.list()
		found = check(&w.history, w.access.excluded)
		if found == nil {
			w.auditExpiry()
			w.auditShares()
		}
	})
	testutil.Must(t, os.RemoveAll(dir))
	return found, ran
}

// newWorld applies the declarations of a script:
//
//	world [nodes=N] [acl=file|http|go-auth] [disk=SIZE] [remotes=N] [rate=SIZE] [buffer=SIZE]
//	      [webhook=BATCHSIZE] [dropRejected] [events] [handler] [spread] [pinned] [days=N|1970]
//	      [foreign] [forgetful]
//	broker KEY=VALUE...
//	remote KEY=VALUE...
//	bridge KEY=VALUE...
//	client NAME [version=3|4|5] [expiry=SECONDS] [window=N] [maxPacket=SIZE] [noLocal] [site=N]
//	      [stored] [lost] [former=user|anonymous]
//	program NAME [version=4] [newIDs] [givesUp] [persistent] [retryMs=N] [node=N] [count=N]
//
// With nodes, the broker runs on RocketMQ. spread then puts the system logs on the brokers that
// have the messages, and pinned sets queueFailover=never. With remotes, the broker has a bridge
// with that many addresses, whose links carry rate bytes per second. The keys are the ones in
// docs/reference/configuration.md. A client with the option stored logs in as a stored user, and
// one with the option lost does not return at the end. One with the option former has another login
// until it connects with the option own.
func newWorld(t *testing.T, s script, dir string, trace io.Writer) *world {
	w := &world{t: t, began: time.Now(), trace: trace, dir: dir, net: memnet.New(), plans: map[string]*plan{}}
	w.setup, w.settings = s.declaration("world"), s.declaration("broker")
	w.hasDiskErrors = slices.ContainsFunc(s, func(s step) bool { return s.has("eio") })
	w.hasUsers = slices.ContainsFunc(s, step.concernsUsers)
	w.readsOldMessages = slices.ContainsFunc(s, step.readsOldMessages)
	if w.setup.has("forgetful") {
		w.seconds = time.Tick(time.Second)
	}
	w.host = w.net.NewHost()
	w.host.Readable = make(chan struct{}, 1)
	w.access = newAccess(w)
	local := w.addBroker("local", w.setup, slices.Concat(w.settings.options(), w.access.settings(), w.provenanceSettings()))
	if w.hasUsers { // all clients have the same address
		local.settings = append(local.settings, "maxFailedLogins=0")
	}
	w.noteSettings(w.settings)
	local.queuesQoS0 = s.usesQueueQoS0()
	if local.queuesQoS0 && w.settings.text("queueQos0") == "" {
		w.noteSettings(step{"broker", "queueQos0=none"})
	}
	w.addBridge(s)
	w.addWebhook(local)
	for _, st := range s {
		if st.verb() == "client" && st.client() != "" {
			w.addClient(st)
		}
		if st.verb() == "program" && st.client() != "" {
			w.addProgram(st)
		}
	}
	for i, site := range w.sites {
		w.addClient(stepf("client %s site=%d", auditorOf(site), i))
	}
	return w
}

func stepf(format string, args ...any) step { return parseScript(fmt.Sprintf(format, args...))[0] }

func (w *world) addClient(s step) {
	d := &device{
		name: s.client(), site: w.broker(s).site, version: cmp.Or(mqtt.Version(s.number("version")), mqtt.V5),
		expiry: s.seconds("expiry"), grants: fullAccess(), absences: spans{since(0)},
	}
	d.stored = s.has("stored") && d.site == w.sites[0]
	if d.version == mqtt.V5 {
		d.window, d.maxPacket, d.noLocal = s.number("window"), s.number("maxPacket"), s.has("noLocal")
	} else if d.expiry > 0 {
		d.expiry = 30 * day // maxSessionExpiry
	}
	c := &client{device: d, w: w, node: w.broker(s).nodes[0], stalled: never, neverReturns: s.has("lost"), user: d.name}
	if s.text("former") != "" {
		c.user = formerUser(s)
	}
	w.devices, w.clients = append(w.devices, d), append(w.clients, c)
}

func (w *world) newMessage(from *device, s step) *message {
	m := &message{
		id: len(w.messages), from: from, topic: cmp.Or(s.text("topic"), "a/1"), qos: byte(s.number("qos")), retain: s.has("retain"),
		size: max(s.number("size"), idDigits), delay: s.seconds("delay"), sent: at(w.now()), answered: never,
	}
	if from.version == mqtt.V5 {
		m.expiry = s.seconds("expiry")
	}
	if limit := w.remote.number("maxPacketSizeInByte"); limit > 0 && from.site != w.sites[0] {
		m.size = min(m.size, limit/2)
	}
	if s.has("clear") {
		m.retain, m.size = true, 0
	}
	if !m.retain {
		m.maxExpiry, _ = time.ParseDuration(w.settings.text("maxMessageExpiry")) // 0 if unset
	}
	w.messages = append(w.messages, m)
	return m
}

func (w *world) start() {
	w.access.writeFiles()
	for _, b := range slices.Backward(w.brokers) {
		b.start()
	}
	w.sleep(pause)
	w.connectWitnesses()
	w.enroll(where(w.clients, func(c *client) bool { return c.stored }))
	w.startPrograms()
}

func (w *world) close() {
	w.stopPrograms()
	w.host.Unplug()
	for _, b := range w.brokers {
		b.close()
	}
	for _, l := range w.links {
		l.close()
	}
	w.access.close()
	_ = w.webhook.server.Close()
	time.Sleep(time.Minute) // any goroutine that is left after this has leaked, and fails the test
}

func (w *world) now() instant { return time.Since(w.began) }

// settle runs the brokers and the clients until all are idle, without advancing the clock.
func (w *world) settle() {
	for w.busy = true; w.busy; {
		synctest.Wait()
		w.busy = false
		for _, c := range w.clients {
			w.busy = (c.stalled == never && c.read()) || w.busy
			w.busy = c.pollMeter() || w.busy
		}
		for _, l := range w.logins {
			w.busy = w.readLogin(l) || w.busy
		}
		for _, p := range w.programs {
			w.busy = p.poll(w) || w.busy
		}
	}
}

// runUntil serves the clients until done returns true or the timeout has passed.
func (w *world) runUntil(timeout time.Duration, done func() bool) bool {
	deadline := w.now() + timeout
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for w.settle(); !done(); w.settle() {
		if w.now() >= deadline {
			return false
		}
		select {
		case <-w.host.Readable:
		case <-timer.C:
		case <-w.seconds:
			w.brokers[0].deleteOldMessages()
		}
	}
	return true
}

func (w *world) sleep(d time.Duration) { w.runUntil(d, func() bool { return false }) }

func (w *world) await(what string, done func() bool) {
	if !w.runUntil(2*time.Minute, done) {
		w.abort("no response", "%s did not finish", what)
	}
}

// block calls a function that may block, and serves the clients in the meantime.
func (w *world) block(what string, f func()) {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
		syncutil.Wake(w.host.Readable)
	}()
	w.await(what, func() bool { return isClosed(done) })
}

// abort ends the run with a finding.
func (w *world) abort(kind, format string, args ...any) {
	panic(finding{kind, fmt.Sprintf("at %v, ", w.now()) + fmt.Sprintf(format, args...)})
}

func (w *world) must(action string, err error) {
	if err != nil {
		w.abort("failed to "+action, "%v", err)
	}
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		_, _ = fmt.Fprintf(w.trace, "%8.3f %s\n", w.now().Seconds(), fmt.Sprintf(format, args...))
	}
}

func (w *world) tracePacket(c *client, verb string, packet any) {
	if w.trace == nil {
		return
	}
	text := fmt.Sprintf("%T", packet)
	switch p := packet.(type) {
	case *mqtt.Publish:
		text = fmt.Sprintf("PUBLISH %d %s %.*s qos=%d retain=%t dup=%t", p.PacketID, p.Topic, idDigits, p.Payload, p.QoS, p.Retain, p.Dup)
	case *mqtt.Ack:
		text = fmt.Sprintf("%v %d %v %s", p.Type, p.PacketID, p.Code, p.Reason)
	case *mqtt.Suback:
		text = fmt.Sprintf("%v %v %s", p.Type, p.Codes, p.Reason)
	case *mqtt.Connack:
		text = fmt.Sprintf("CONNACK %v present=%t %s", p.Code, p.SessionPresent, p.Reason)
	case *mqtt.Disconnect:
		text = fmt.Sprintf("DISCONNECT %v %s", p.Code, p.Reason)
	}
	w.tracef("%s %s %s", c.name, verb, text)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// where returns the elements that satisfy a condition.
func where[E any](all []E, keep func(E) bool) (kept []E) {
	for _, e := range all {
		if keep(e) {
			kept = append(kept, e)
		}
	}
	return kept
}
