//go:build !race

package sessionlog

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// searchAction is the kind of a step.
type searchAction uint8

const (
	// The log stores a node's oldest record, or the node reads all stored records.
	doFlow searchAction = iota
	// A delay holds back a node's writes or reads until doResume, except for one record at each
	// doFlowOne. All other steps are taken only when nothing can flow.
	doDelay
	doFlowOne
	doResume

	doConnect
	doDisconnect
	doDrop

	// These are the events.
	doPassExpiry
	doDelete
	doCrash
	doForce // an event only if the previous owner is alive
	doTimeOut

	// These are a node's periodic work.
	doSweep
	doFence
	doEndGrace
	doPublishWill

	doFinish
	doWake
)

// searchStep is one choice of the scheduler.
type searchStep struct {
	do    searchAction
	node  uint8
	reads bool // the step concerns the node's reads, not its writes
	user  uint8
	kind  connKind
	conn  uint8
}

func (s searchStep) String() string {
	node, way := string(rune('A'+s.node)), "writes"
	if s.reads {
		way = "reads"
	}
	return [...]string{
		doFlow:        node + " " + way,
		doDelay:       node + "'s " + way + " are delayed",
		doFlowOne:     node + " " + way + " one record",
		doResume:      node + "'s " + way + " resume",
		doConnect:     fmt.Sprintf("%s connects to %s: %v", userName(s.user), node, s.kind),
		doDisconnect:  fmt.Sprintf("connection %d sends DISCONNECT", s.conn),
		doDrop:        fmt.Sprintf("connection %d is lost", s.conn),
		doPassExpiry:  "the Session Expiry Interval passes",
		doDelete:      "an operator deletes the session through " + node,
		doCrash:       node + " crashes",
		doForce:       node + " stops waiting for the handoff",
		doTimeOut:     "the CONNECT on " + node + " times out",
		doSweep:       node + " removes expired sessions",
		doFence:       node + " declares the other node dead",
		doEndGrace:    "willGrace ends",
		doPublishWill: node + " looks for a will to publish",
		doFinish:      "the client connects to each node once more",
		doWake:        node + " continues",
	}[s.do]
}

// stepTime is how far each step advances the nodes' clock. A CONNECT that has waited for one step
// counts as slow, so the number of steps is not part of the state.
const stepTime = 600 * time.Millisecond

// searchRun is the history of one client ID.
type searchRun struct {
	*searchCluster
	client string

	path  []searchStep
	cost  searchCost
	conns []*searchConn

	delayed  [2][2]bool // by node, the writes and the reads
	crashed  *searchNode
	isFenced bool // the log has a fence for that node, or is about to
	hasGrace bool
	deleting [2]bool // by node, an operator is waiting for a deletion

	runFacts
	notes   []searchNote
	failure string
}

// searchNote is an effect of the step with the given number. It is formatted only for a finding.
type searchNote struct {
	step   int
	format string
	args   []any
}

func (sc *searchCluster) newRun() *searchRun {
	sc.run = &searchRun{searchCluster: sc, client: sc.newClientID()}
	sc.run.setGrace(true)
	return sc.run
}

func (r *searchRun) setGrace(isOn bool) {
	r.hasGrace = isOn
	for _, n := range r.nodes {
		n.c.opts.WillGrace = time.Duration(boolByte(isOn)) * endlessGrace
	}
}

func (r *searchRun) note(format string, args ...any) {
	if r.failure == "" {
		r.notes = append(r.notes, searchNote{len(r.path), format, args})
	}
}

// fail records a finding. what must be the same for all runs with that finding.
func (r *searchRun) fail(what string) {
	if r.failure == "" {
		r.note("FAILED: %s", what)
		r.failure = what
	}
}

func (r *searchRun) formatTrace() (lines []string) {
	done := 0
	for _, n := range r.notes {
		for ; done < n.step; done++ {
			lines = append(lines, r.path[done].String())
		}
		lines = append(lines, "    "+fmt.Sprintf(n.format, n.args...))
	}
	return lines
}

func (r *searchRun) costOf(s searchStep) (cost searchCost) {
	switch s.do {
	case doConnect:
		cost.connections = 1
	case doDelay, doFlowOne:
		cost.delays = 1
	case doPassExpiry, doDelete, doCrash, doTimeOut:
		cost.events = 1
	case doForce:
		cost.events = boolByte(r.crashed == nil)
	}
	return cost
}

// backlog returns the number of records that a node has yet to read, or to get stored.
func (r *searchRun) backlog(n *searchNode, reads bool) int {
	if !reads {
		return len(n.delayed)
	}
	if n == r.crashed {
		return 0
	}
	next, _ := n.c.Next(searchQueue)
	return len(r.log[searchQueue]) - int(next)
}

// nextFlow returns the step that the system takes by itself, if there is one.
func (r *searchRun) nextFlow() (searchStep, bool) {
	for _, reads := range []bool{true, false} {
		for i, n := range r.nodes {
			if r.backlog(n, reads) > 0 && !r.delayed[i][boolByte(reads)] {
				return searchStep{do: doFlow, node: uint8(i), reads: reads}, true
			}
		}
	}
	return searchStep{}, false
}

// isCalm reports whether both nodes know everything that has happened.
func (r *searchRun) isCalm() bool {
	_, flows := r.nextFlow()
	return !flows && r.delayed == [2][2]bool{} && (r.crashed == nil || (r.isFenced && !r.nodes[1-r.crashed.name].awaitsHandoff()))
}

func (n *searchNode) awaitsHandoff() bool {
	return n.chain() != nil && n.chain().role == roleWaiting && n.chain().inFlight == nil
}

func (r *searchRun) hasConnectInProgress() bool {
	return r != nil && slices.ContainsFunc(r.conns, (*searchConn).isConnecting)
}

// listSteps returns the steps that are possible now. The first ones lead toward doFinish.
func (r *searchRun) listSteps(bound searchBound) (steps []searchStep) {
	if flow, ok := r.nextFlow(); ok {
		delay := flow
		delay.do = doDelay
		return []searchStep{flow, delay}
	}

	steps = r.listClosingSteps()
	if len(steps) == 0 {
		steps = append(steps, searchStep{do: doFinish})
	}
	for i, n := range r.nodes {
		for _, reads := range []bool{true, false} {
			if r.backlog(n, reads) > 0 {
				steps = append(steps, searchStep{do: doFlowOne, node: uint8(i), reads: reads})
			}
		}
		if n != r.crashed {
			steps = r.appendStepsOf(steps, n, bound)
		}
	}
	if s := r.stored.session; s != nil && s.ExpiresAt > r.now.UnixMilli() {
		steps = append(steps, searchStep{do: doPassExpiry})
	}
	return steps
}

// listClosingSteps returns the steps that must be taken sooner or later.
func (r *searchRun) listClosingSteps() (steps []searchStep) {
	for i, n := range r.nodes {
		for _, reads := range []bool{true, false} {
			if r.delayed[i][boolByte(reads)] {
				steps = append(steps, searchStep{do: doResume, node: uint8(i), reads: reads})
			}
		}
		if r.crashed != nil && n != r.crashed && !r.isFenced {
			steps = append(steps, searchStep{do: doFence, node: uint8(i)})
		}
		if r.crashed != nil && n != r.crashed && n.awaitsHandoff() {
			steps = append(steps, searchStep{do: doForce, node: uint8(i)})
		}
	}
	for _, c := range r.conns {
		if c.isOpen() {
			steps = append(steps, searchStep{do: doDisconnect, conn: uint8(c.number)})
		}
		// Without a will, a lost connection ends in the same way as after DISCONNECT.
		if (c.isOpen() && c.kind.hasWill()) || (!c.answered && !c.left) {
			steps = append(steps, searchStep{do: doDrop, conn: uint8(c.number)})
		}
	}
	if r.isFenced && r.hasGrace {
		steps = append(steps, searchStep{do: doEndGrace})
	}
	for i, n := range r.nodes {
		if n != r.crashed && n.wills == 0 && r.hasWills() && len(n.listDueWills()) > 0 {
			steps = append(steps, searchStep{do: doPublishWill, node: uint8(i)})
		}
	}
	return steps
}

func (r *searchRun) hasWills() bool {
	return slices.ContainsFunc(r.conns, func(c *searchConn) bool { return c.kind.hasWill() })
}

// appendStepsOf appends the optional steps that involve a running node.
func (r *searchRun) appendStepsOf(steps []searchStep, n *searchNode, bound searchBound) []searchStep {
	add := func(do searchAction) { steps = append(steps, searchStep{do: do, node: uint8(n.name)}) }
	if !r.hasWaiter(n) {
		for _, user := range bound.users {
			for _, kind := range []connKind(bound.kinds) {
				steps = append(steps, searchStep{do: doConnect, node: uint8(n.name), user: userOf(user), kind: kind})
			}
		}
		add(doDelete)
	}
	if r.crashed == nil {
		add(doCrash)
	}
	if r.crashed == nil && n.awaitsHandoff() {
		add(doForce)
	}
	if n.connecting != nil {
		add(doTimeOut)
	}
	if r.hasHad(doPassExpiry) && n.manager.Connected() == 0 && len(n.listExpired()) > 0 {
		add(doSweep)
	}
	return steps
}

// hasWaiter reports whether a CONNECT or a deletion may be waiting for the client ID within a node.
// With a second one, Go's scheduler would decide which of them gets it.
func (r *searchRun) hasWaiter(n *searchNode) bool {
	return r.deleting[n.name] || r.countConnecting(n) > int(boolByte(n.connecting != nil))
}

func (r *searchRun) countConnecting(n *searchNode) (count int) {
	for _, c := range r.conns {
		if c.node == n.name && c.isConnecting() {
			count++
		}
	}
	return count
}

// take takes a step, and waits for its effects.
func (r *searchRun) take(s searchStep) {
	r.path, r.cost = append(r.path, s), r.cost.plus(r.costOf(s))
	r.now = r.now.Add(stepTime)
	r.noteStep(s)

	switch n := r.nodes[s.node]; s.do {
	case doFlow:
		r.flow(n, s.reads, r.backlog(n, s.reads))
	case doFlowOne:
		r.flow(n, s.reads, 1)
	case doDelay, doResume:
		r.delayed[s.node][boolByte(s.reads)] = s.do == doDelay
	case doConnect:
		r.connect(n, s.user, s.kind)
	case doDisconnect:
		r.conns[s.conn].left, r.conns[s.conn].saidGoodbye = true, true
		close(r.conns[s.conn].goodbye)
	case doDrop:
		r.conns[s.conn].left = true
		r.conns[s.conn].drop()
	case doPassExpiry:
		r.now = r.now.Add(searchExpiry)
	case doDelete:
		r.deleteSession(n)
	case doCrash:
		r.crash(n)
	case doForce:
		n.c.forceTakeovers()
	case doTimeOut:
		n.timeOut()
	case doSweep:
		n.expiryTurn <- struct{}{}
	case doFence:
		r.fence(n)
	case doEndGrace:
		r.setGrace(false)
	case doPublishWill:
		n.willTurn <- struct{}{}
	case doFinish:
		r.finish()
	case doWake:
		r.wake(n)
	}

	r.settleSessions()
	r.forgetFinishedWork()
	if r.isCalm() {
		r.checkCalm()
	}
}

// flow lets a node read the given number of records, or stores its oldest one.
func (r *searchRun) flow(n *searchNode, reads bool, count int) {
	if reads {
		next, _ := n.c.Next(searchQueue)
		r.isReading = true
		check(r.t, n.c.Read(searchQueue, r.log[searchQueue][next:][:count], next+int64(count), nil))
		r.isReading = false
		return
	}
	r.append(searchQueue, n.delayed[0].record)
	n.delayed = n.delayed[1:]
	r.observe(n)
}

func (r *searchRun) connect(n *searchNode, user uint8, kind connKind) *searchConn {
	c := &searchConn{
		run: r, number: len(r.conns), node: n.name, user: user, kind: kind,
		goodbye: make(chan struct{}), closed: make(chan struct{}),
	}
	r.noteConnect(c)
	r.conns = append(r.conns, c)
	go c.serve(n.manager)
	return c
}

func (r *searchRun) deleteSession(n *searchNode) {
	r.deleting[n.name] = true
	go func() {
		found, err := n.manager.EndSession(context.Background(), r.client)
		r.note("the deletion returns %v, %v", found, err)
		r.deleting[n.name] = false
	}()
}

// crash stops a node. The records that it has already sent may still be stored.
func (r *searchRun) crash(n *searchNode) {
	r.crashed, r.delayed[n.name][1] = n, false
	for _, c := range r.conns {
		if c.node == n.name {
			c.answered, c.left = true, true
		}
	}
}

func (r *searchRun) fence(by *searchNode) {
	r.isFenced = true
	var e effects
	qu, dead, last := &by.c.queues[searchQueue], r.crashed.c.nodeID(searchQueue), int64(none)
	if p := qu.peers[dead]; p != nil {
		last = p.last
	}
	qu.appendFence(dead, last, &e)
	e.run(by.c.env)
}

// flowAll lets the system run until nothing flows.
func (r *searchRun) flowAll() {
	const maxSteps = 200 // a healthy exchange of records ends after a few
	for i := 0; r.failure == ""; i++ {
		flow, ok := r.nextFlow()
		if !ok {
			return
		}
		if i == maxSteps {
			r.fail("the nodes never stop appending records")
		}
		r.take(flow)
	}
}

// windDown ends the connections and delays that remain, so that the cluster can serve another run.
func (r *searchRun) windDown() {
	for r.flowAll(); r.failure == ""; r.flowAll() {
		switch steps := r.listClosingSteps(); {
		case len(steps) > 0:
			r.take(steps[0])
		case r.crashed != nil:
			r.take(searchStep{do: doWake, node: uint8(r.crashed.name)})
		default:
			return
		}
	}
}

// wake lets a crashed node continue as if it had only been paused, which is much quicker than a
// restart. It reads its fence, and gives up its clients.
func (r *searchRun) wake(n *searchNode) {
	r.crashed, r.isFenced = nil, false
	for _, c := range r.conns {
		if c.node == n.name {
			c.drop()
		}
	}
}

// finish runs the checks for the time when all clients have gone.
func (r *searchRun) finish() {
	r.checkWillsPublished()
	if n := r.crashed; n != nil {
		r.restart(n.name)
		r.crashed, r.isFenced = nil, false
	}

	// A session protects its client ID from the other user only while it is in use.
	for i, n := range r.nodes {
		c := r.connect(n, uint8(i), connPersistent)
		r.settleSessions()
		r.flowAll()
		if !c.isOpen() {
			r.fail("a new CONNECT does not succeed after all clients have gone")
			return
		}
		r.take(searchStep{do: doDisconnect, conn: uint8(c.number)})
		r.flowAll()
	}
}
