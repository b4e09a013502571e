package sessionlog

import (
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"runtime/debug"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	simQueues  = 2
	simClients = 24
)

var simEpoch = time.UnixMilli(1_700_000_000_000)

// sim is one run of the simulation, in which nodes share a log that suffers every fault in the
// failure model. It runs on one goroutine in virtual time, and all its choices come from rng, so a
// seed determines the whole run.
type sim struct {
	era       simEra
	snapshots SnapshotLimits
	chunk     int                     // see Options.chunk
	states    map[int64]simQueueState // by the seq of the last record that was read
	mayReset  [simQueues]bool

	rng     *mathrand.Rand
	odds    simOdds
	now     time.Time
	steps   int
	log     [simQueues]simQueue
	seq     int64
	late    []simLate
	nodes   []*simNode
	clients []*simClient
	byName  map[string]*simClient
	trace   simTrace
	calmed  bool // faults are disabled, and all nodes have caught up

	ids             uint64
	writes, numbers int64
	pos             int64 // offset of the last QoS 1 message
	// stored holds the key under which each QoS 2 message from a device was stored.
	stored    map[int64]int64
	wills     map[int64]*simWill
	connects  map[simSent]int         // how many times each connect record has been stored
	messages  [simTopics][]simMessage // the log of will messages
	lateSends []simLateSend
	count     simCount
}

// simCount counts the events in a simulation.
type simCount struct {
	connects, joined, changes, steps2, delivered, taken, fenced, rebuilt, crashes, trimmed, dropped, healed, reads int64
	// Counts of wills that were published, were certainly due, were certainly canceled, were sent
	// as duplicates, and were released.
	wills, dueWills, canceled, duplicates, released int64
	// Wills that were superseded by an "online" message, withdrawn, and restored.
	superseded, withdrawn, restored int64
	// Snapshots loaded, resets in the log, and comparisons of two states at one offset.
	loaded, resets, compared int64
	// Skips from an old view to a snapshot, and attempts that a reconnect interrupted.
	skips, interruptedSkips int64
	// Counts of graceful shutdowns, of wills that were certainly due after a shutdown, and of wills
	// that a timely reconnect canceled.
	stops, dueAfterShutdown, spared int64
}

// simOdds holds the probabilities that are drawn from the seed. A value n means one in n, and 0
// means never.
type simOdds struct {
	reorder, lost, unsure, twice, late, otherPrincipal, clean, announce int
	// stopped is the chance that a process is paused just before it sends a will.
	stopped int
	// weights holds the weight of each entry in simActions.
	weights []int
	sum     int
	lossy   bool // the log may lose records
}

// simAction is an event that a simulation step may choose.
type simAction struct {
	weight    int
	frequency simFrequency
	do        func(s *sim)
}

type simFrequency byte

const (
	simOften  simFrequency = iota
	simSeldom              // disabled for some seeds
	// simLossy actions are disabled for some seeds, and for all seeds in which the log must not
	// lose data.
	simLossy
)

var simActions = [...]simAction{
	{300, simOften, (*sim).deliver},
	{300, simOften, func(s *sim) { s.read(s.node(), s.rng.IntN(simQueues), 1+s.rng.IntN(16)) }},
	{250, simOften, (*sim).work},
	{60, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			n.c.Tick()
		}
	}},
	{10, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			n.c.RepeatHeartbeats()
		}
	}},
	{40, simOften, func(s *sim) { s.connect(s.anyClient(), s.node()) }},
	{20, simOften, func(s *sim) { s.finishSome(false) }},
	{3, simOften, func(s *sim) { s.finishSome(true) }},
	{10, simOften, func(s *sim) {
		for q := range s.log {
			s.log[q].synced = s.log[q].first + s.rng.Int64N(s.log[q].end()-s.log[q].first+1)
		}
	}},
	{10, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			n.checkpoint()
		}
	}},
	{10, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			s.checkSession(n, s.anyClient())
		}
	}},
	{5, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			n.expire()
		}
	}},
	{4, simOften, (*sim).deliverLate},
	{2, simSeldom, func(s *sim) { s.now = s.now.Add(time.Duration(s.rng.IntN(4000)) * time.Millisecond) }},
	{2, simSeldom, (*sim).endSome},
	{20, simOften, (*sim).leaveSome},
	{8, simOften, (*sim).startSome},
	{2, simSeldom, func(s *sim) { // pause a node
		n, d := s.node(), time.Duration(s.rng.IntN(10000))*time.Millisecond
		if s.rng.IntN(4) == 0 {
			d *= 12
		}
		s.note(stepPause, n.slot, 0, "", d.Milliseconds())
		n.pause(d)
	}},
	{2, simSeldom, func(s *sim) {
		n, q := s.node(), s.rng.IntN(simQueues)
		s.note(stepDisconnect, n.slot, q, "")
		n.unreachable[q] = true
	}},
	{3, simOften, func(s *sim) {
		n, q := s.node(), s.rng.IntN(simQueues)
		s.note(stepReconnect, n.slot, q, "")
		n.unreachable[q] = false
	}},
	{1, simLossy, (*sim).truncate},
	{1, simSeldom, func(s *sim) {
		if n := s.node(); n.awake() {
			s.note(stepRenew, n.slot, 0, "")
			n.renew(simRetention / 3 * time.Duration(s.rng.IntN(2)))
		}
	}},
	{1, simSeldom, (*sim).trim},
	{1, simSeldom, func(s *sim) {
		if n := s.node(); n.awake() {
			if err := n.c.Flush(); err != nil {
				s.failf("node %d: %v", n.slot, err)
			}
		}
	}},
	{1, simSeldom, func(s *sim) { s.checkAgreement() }},
	{20, simOften, (*sim).share},
	{15, simOften, func(s *sim) {
		if n := s.node(); n.awake() {
			n.sweep()
		}
	}},
	{30, simOften, func(s *sim) { s.node().sendWill(false) }},
	{4, simOften, (*sim).deliverLateSend},
	{3, simSeldom, (*sim).trimToSnapshot},
	{1, simLossy, (*sim).trimAnywhere},
}

// newSim creates the simulation for a seed.
func newSim(seed uint64, era simEra) *sim {
	s := &sim{
		rng: mathrand.New(mathrand.NewPCG(seed, seed^0x9E3779B97F4A7C15)), now: simEpoch, byName: map[string]*simClient{},
		stored: map[int64]int64{}, wills: map[int64]*simWill{}, connects: map[simSent]int{},
	}
	s.odds = s.drawOdds(seed%2 == 0)
	if seed%4 == 3 {
		s.chunk = 1
	}
	s.era, s.states = era, map[int64]simQueueState{}
	s.snapshots = SnapshotLimits{MinRecords: []int64{40, 200, 1000}[s.rng.IntN(3)], ChunkBytes: []int{400, 2000, 1 << 20}[s.rng.IntN(3)]}
	for q := range s.log {
		s.log[q].findSnapshots()
	}
	for i := range simClients {
		c := &simClient{s: s, i: i, name: fmt.Sprintf("c%02d", i), principal: 1}
		c.q = QueueOf(c.name, simQueues)
		s.clients, s.byName[c.name] = append(s.clients, c), c
	}
	for i := range 2 + s.rng.IntN(3) {
		n := &simNode{s: s, slot: i}
		s.nodes = append(s.nodes, n)
		s.start(n, vfs.NewCrashableMem(), 0)
	}
	return s
}

// drawOdds draws the probabilities of all events. If lossy is true, the log may lose records.
func (s *sim) drawOdds(lossy bool) (o simOdds) {
	o.lossy = lossy
	for _, p := range []*int{&o.reorder, &o.lost, &o.unsure, &o.twice, &o.late} {
		*p = []int{0, 5, 20, 100}[s.rng.IntN(4)]
	}
	o.otherPrincipal, o.clean, o.announce, o.stopped = 20, 8, 12, []int{0, 5, 20, 100}[s.rng.IntN(4)]
	for i := range simActions {
		w := simActions[i].weight * 4
		if simActions[i].frequency != simOften {
			w = w * []int{0, 1, 2, 4}[s.rng.IntN(4)] / 4
		} else {
			w = w * []int{1, 2, 4, 8}[s.rng.IntN(4)] / 4
		}
		if simActions[i].frequency == simLossy && !lossy {
			w = 0
		}
		o.weights = append(o.weights, w)
		o.sum += w
	}
	return o
}

func (s *sim) oneIn(n int) bool      { return n > 0 && s.rng.IntN(n) == 0 }
func (s *sim) node() *simNode        { return s.nodes[s.rng.IntN(len(s.nodes))] }
func (s *sim) anyClient() *simClient { return s.clients[s.rng.IntN(len(s.clients))] }

func (s *sim) client(key string) *simClient {
	c := s.byName[key]
	if c == nil {
		s.failf("unknown client ID %q", key)
	}
	return c
}

// step advances the clock and performs one random action.
func (s *sim) step() {
	s.steps++
	s.now = s.now.Add(time.Duration(s.rng.IntN(12)) * time.Millisecond)
	at := s.rng.IntN(s.odds.sum)
	for i := range s.odds.weights {
		at -= s.odds.weights[i]
		if at < 0 {
			simActions[i].do(s)
			return
		}
	}
}

// someConn returns a random connection, or nil if a few attempts find none.
func (s *sim) someConn() *simConn {
	for range 8 {
		if n := s.node(); n.awake() {
			if conn := n.conns[s.rng.IntN(len(s.clients))]; conn != nil {
				return conn
			}
		}
	}
	return nil
}

func (s *sim) work() {
	if conn := s.someConn(); conn != nil {
		conn.work()
	}
}

// finishSome closes a random connection if it has been taken over or its device has left. If force
// is true, it closes a healthy connection too.
func (s *sim) finishSome(force bool) {
	conn := s.someConn()
	if conn != nil && conn.state == simLive && (force || conn.taken || conn.client.conn != conn) {
		s.finish(conn, s.oneIn(2))
	}
}

func (s *sim) endSome() {
	n := s.node()
	if !n.up {
		return
	}
	if s.rng.IntN(4) == 0 && n.awake() && !n.stopping {
		s.count.stops++
		s.disconnect(n) // the node leaves later, and its clients may die or move in the meantime
		return
	}
	s.count.crashes++
	s.crash(n)
}

// leaveSome completes the shutdown of a random node, if it is shutting down.
func (s *sim) leaveSome() {
	if n := s.node(); n.awake() && n.stopping {
		s.leave(n)
	}
}

func (s *sim) startSome() {
	if n := s.node(); !n.up {
		s.start(n, n.fs, 1)
	}
}

// close stops all processes.
func (s *sim) close() {
	for _, n := range s.nodes {
		if n.up {
			s.end(n)
		}
	}
}

// runSim runs the simulation for a seed. failure is empty if it passed.
func runSim(seed uint64, era simEra, rounds, steps int) (s *sim, failure string) {
	s = newSim(seed, era)
	defer func() {
		switch p := recover().(type) {
		case nil:
			s.close()
		case simFailure:
			failure = p.what
		default:
			failure = fmt.Sprintf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	for range rounds {
		for range steps {
			s.step()
		}
		s.heal()
		s.advanceEra()
	}
	s.runAbsences()
	return s, ""
}

// The number of rounds per seed, and of steps per round.
const (
	simRounds = 4
	simSteps  = 4000
)

var (
	simDuration = flag.Duration("sim.duration", 0, "run TestSimulation with additional seeds for this long")
	simSeeds    = flag.Int("sim.seeds", 0, "run TestSimulation with additional seeds until this many have run")
)

// regressionSeeds returns fixed seeds that reach rare cases.
func regressionSeeds() []uint64 {
	return []uint64{
		20, 32, 100014, 100066, 200010, 200174, 900494, 1100130, 1100345, 1100356, 1200109, 1200386, 1300827,
		1301381, 1401000, 1401088, 1401306, 83764443318526,
		117851110082507, 121758752636631, 125501718532106, 143440628010322, 211446593476017, 228741943300282, 264339287782819,
	}
}

func simulate(t *testing.T, seed uint64, total *simTotal) {
	t.Helper()
	began := time.Now()
	s, failure := runSim(seed, eraOf(seed), simRounds, simSteps)
	total.add(s, time.Since(began))
	if failure != "" {
		total.failed++
		t.Errorf(
			"seed %d, step %d: %s\n%s\nto reproduce: TEST_ROCKETMQTT_SEED=%d go test ./internal/store/sessionlog -run 'TestSimulation$'",
			seed, s.steps, failure, s.trace.format(failure), seed)
	}
}

// simTotal accumulates the statistics of several simulations.
type simTotal struct {
	seeds, steps, failed int
	took                 time.Duration
	count                simCount
}

func (t *simTotal) add(s *sim, took time.Duration) {
	t.seeds++
	t.steps += s.steps
	t.took += took
	t.count.add(&s.count)
}

func (t *simTotal) String() string {
	return fmt.Sprintf("%d seeds, %d steps in %v, %.0f steps per minute: %+v",
		t.seeds, t.steps, t.took.Round(time.Millisecond), float64(t.steps)/t.took.Minutes(), t.count)
}

func (c *simCount) add(o *simCount) {
	c.connects += o.connects
	c.joined += o.joined
	c.changes += o.changes
	c.steps2 += o.steps2
	c.delivered += o.delivered
	c.taken += o.taken
	c.fenced += o.fenced
	c.rebuilt += o.rebuilt
	c.crashes += o.crashes
	c.healed += o.healed
	c.trimmed += o.trimmed
	c.dropped += o.dropped
	c.reads += o.reads
	c.wills += o.wills
	c.dueWills += o.dueWills
	c.canceled += o.canceled
	c.duplicates += o.duplicates
	c.released += o.released
	c.stops += o.stops
	c.dueAfterShutdown += o.dueAfterShutdown
	c.spared += o.spared
	c.superseded += o.superseded
	c.withdrawn += o.withdrawn
	c.restored += o.restored
	c.loaded += o.loaded
	c.skips += o.skips
	c.interruptedSkips += o.interruptedSkips
	c.resets += o.resets
	c.compared += o.compared
}
