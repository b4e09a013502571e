package model

import (
	"slices"
	"time"
)

// perform runs one step. These verbs concern the brokers:
//
//	wait for=SECONDS
//	diagnose [for=SECONDS]                wait a minute, and ask for the problems and explanations
//	diagnose want=NAME|nothing [says=WORD,...] [blocked=TOPIC] [free=TOPIC]
//	restart [for=SECONDS]                 shut down gracefully, and stay down for that long
//	crash [for=SECONDS] [wipe]            lose power; on RocketMQ, wipe also loses dataDir
//	restart toggleOrder                   also for crash: remove or restore the node's orderedGroups
//	doom operation=N                      lose power at the Nth disk operation from now
//	doom operation=N eio                  make the disk fail for a while instead
//	slow-sync                             make the syncs of the log slow for a second
//	damage [back=N] [size=SIZE] [crash]   stop, overwrite the block of the Nth record from the end
//	                                      of the log, and start with --repair
//	damage view                           overwrite a block of the view instead
//	set-clock days=N|1970 [stopped]       put the system clock that far from the true time
//	backup
//	restore [older]                       restore a new or the previous backup on a new machine
//	restore older force                   restore over the directory, keeping users and bans
//	migrate                               export, import into an empty broker, add the consumers
//	migrate running [for=SECONDS]         start the consumers first, and give them a MESSAGE
//	migrate late                          publishers end their QoS 2 exchanges after the export
//	set [KIND] KEY=VALUE... [HOW]         change settings of the broker or of a consumer
//	edit KIND [filter=FILTER,...] [HOW]   for the bridge, also [direction=in|out|both] [qos=N]
//	rename|remove|add KIND [HOW]          a second rename brings the first name back
//	discard KIND [former]                 delete the session of its current or other name
//	inject MESSAGE [receipt]              publish through the API
//	cancel                                cancel all delayed messages
//	rewind TARGET [by=SECONDS]            a client, a KIND, or group=NAME [filter=FILTER]
//	set-user [user=NAME] [keep=SECONDS]   create or rotate, with a generated password
//	set-user chosen|reuse=N               with a new password of ours, or the Nth before the last
//	add-user [user=NAME] [chosen]         create, unless it exists
//	end-old [user=NAME]                   end its old passwords
//	list-old                              ask which logins use an old password
//	delete-user [user=NAME]
//	login [user=NAME]                     try its latest passwords, and stay connected
//	lose-users [broker=N] [after=N]       truncate their topic on one or all RocketMQ brokers
//	fill [free=SIZE] [quota]              let another program fill the disk, or set a quota
//	break-http [hang]                     make the authorization server fail
//	break-memory [percent=N]              use that much of the heap
//	break-rocketmq [reads]                make RocketMQ unreachable, or only its messages unreadable
//	break-rocketmq lag                    make the views of the retained messages fall behind
//	break-rocketmq unlisted               with "world foreign", remove b from staticFirstTopics
//	break-rocketmq channel [for=SECONDS]  store the frames between the nodes that late
//	break-rocketmq channel denied         withdraw the rights to their topic
//	break-slave [broker=N] [for=SECONDS]  make a RocketMQ broker answer each write that late
//	break-slave disk|absent               with FLUSH_DISK_TIMEOUT, or SLAVE_NOT_AVAILABLE at once
//	break-writes [broker=N]               make it refuse all writes
//	break-path [broker=N] [avoided]       drop all packets between it and one node
//	break-clock days=N [avoided]          put the clock of one node that far from the true time
//	break-link [packet=N] [before]        cut the link of the bridge
//	break-webhook [hang] [reject] [topic=TOPIC]
//	                                      make the webhook's server and the handler fail
//	repair                                end fill and the faults that begin with break
//	promote [broker=N]                    replace a RocketMQ broker with a slave that lacks topics
//	retire [broker=N] [stops]             retire one; with stops, it must become safe to stop
//	age                                   write retained history, and wait until new nodes skip it
//	truncate-retained [broker=N] [back=N] lose the last messages of each queue of the retained log
//	truncate-retained crash [wipe]        also crash one of several nodes at that moment
//	await-copy [afterMs=N]                with "world forgetful", wait until a backlog is copied
//	await-copy [record] lateMs=N          store the copies, or the renewal's record, that late
//	await-copy lose=N                     make their broker lose the last N copies
//	drain                                 move all clients off a node, which then returns
//	drain full                            the other nodes then reach maxConn, which ends the drain
//	stop-node [crash]                     continue without the last node
//	return-node [skips]                   start it again, and read its retained messages; with
//	                                      skips, it must not have read the history of age
//	try-node [skips]                      do the same with a new node, which then leaves
//
// The options site=N and node=N select the target. MESSAGE stands for [topic=TOPIC] [qos=N]
// [retain] [clear] [size=SIZE] [expiry=SECONDS] [delay=SECONDS]. KIND is bridge, webhook or
// handler. HOW is restart or crash, and the default is a reload. With the option absolute, a rewind
// or a replay sends a timestamp instead of a duration.
func (w *world) perform(s step) {
	w.tracef("--- %v", s)
	w.observe(s, w.dispatch)
	w.busy = s.has("&")
	if !w.busy {
		w.sleep(pause)
		w.supervise()
	}
}

func (w *world) dispatch(s step) {
	b := w.broker(s)
	switch s.verb() {
	case "wait":
		w.sleep(s.seconds("for"))
	case "diagnose":
		w.diagnose(s)
	case "restart", "crash":
		b.node(s).restart(s)
	case "drain":
		b.node(s).drain(s)
	case "doom":
		b.node(s).doom(s)
	case "slow-sync":
		b.slowDownSyncs()
	case "restore":
		b.restore(s)
	case "damage":
		b.nodes[0].damage(s)
	case "set-clock":
		b.setClock(s)
	case "backup":
		b.backUp()
	case "set":
		w.set(s)
	case "edit", "rename", "remove", "add", "discard":
		w.manageConsumer(s)
	case "migrate":
		b.migrate(s)
	case "inject":
		b.inject(s)
	case "cancel":
		b.cancelDelayed()
	case "add-user", "set-user", "end-old", "delete-user":
		b.node(s).changeUser(s)
	case "list-old":
		b.node(s).listOld()
	case "login":
		b.node(s).logIn(w.userOf(s), 4)
	case "lose-users":
		b.loseUsers(s)
	case "fill":
		b.fillDisk(s)
	case "break-http":
		w.access.breakServer(s)
	case "break-memory":
		b.breakMemory(s)
	case "break-rocketmq":
		b.breakRocketMQ(s)
	case "break-slave", "break-writes", "break-path", "promote":
		b.breakBroker(s)
	case "age", "truncate-retained", "retire", "stop-node", "return-node", "try-node":
		b.changeCluster(s)
	case "await-copy":
		b.awaitCopy(s)
	case "break-clock":
		b.node(s).breakClock(s)
	case "break-link":
		w.breakLink(s)
	case "break-webhook":
		w.webhook.setFault(s)
	case "rewind":
		w.rewind(s)
	case "repair":
		w.repair()
	default:
		if c := w.client(s.client()); c != nil {
			c.perform(s)
		} else {
			w.skip("there is no such client")
		}
	}
}

// perform runs a step that names a client. The client connects first if it has to.
//
//	connect [clean] [own] [will MESSAGE]  a takeover if the client is connected
//	connect early                         send the withheld acknowledgments with the CONNECT
//	disconnect, vanish                    leave with or without DISCONNECT
//	cut [packet=N] [before]               vanish after or before the Nth packet from now
//	stall [reading], resume               stop acknowledging, or even reading
//	publish MESSAGE [count=N] [paced]
//	publish MESSAGE count=N mixed         count down through the QoS levels
//	publish MESSAGE oversized             first send one that is too large
//	meter [topic=TOPIC] [count=N]         keep publishing at QoS 0 during the next steps
//	subscribe [filter=FILTER] [group=NAME] [qos=N] [replay=SECONDS]
//	unsubscribe [filter=FILTER] [group=NAME]
//	request [topic=TOPIC] [expiry=SECONDS] [site=N] [named] [silent] [want=reply|true|false]
//	ask [want=STATE]                      get its receipts for the latest messages
//	catch-up                              subscribe to $SYS/caught-up, if connected
//	deny [read=LEVELS] [write=LEVELS]     allow everything except these first-level topics
//	deny ... [groups] [replay]            also take away these grants
//	ban [purge], unban                    the operator's actions, through the client's node
//	kick, delete [node=N]                 the same through any node
//	show [node=N]                         look it up, explain it, and list the clients and nodes
func (c *client) perform(s step) {
	if c.conn == nil && slices.Contains([]string{"disconnect", "vanish", "stall", "resume"}, s.verb()) {
		c.w.skip("the client is offline")
		return
	}
	if c.conn != nil && slices.Contains([]string{"connect", "disconnect", "vanish"}, s.verb()) {
		c.conn.endedIdle = !c.w.busy && !s.has("&")
	}
	switch s.verb() {
	case "connect":
		c.connect(s)
	case "disconnect":
		c.disconnect()
	case "vanish":
		c.hangUp(lost)
	case "cut":
		c.fuse = newFuse(s)
	case "stall":
		c.stall(s)
	case "resume":
		c.resume()
	case "publish":
		c.publish(s)
	case "meter":
		c.startMeter(s)
	case "subscribe":
		c.subscribe(s)
	case "unsubscribe":
		c.unsubscribe(s)
	case "request":
		c.request(s)
	case "ask":
		c.ask(s)
	case "catch-up":
		c.askForMarker()
	case "deny":
		c.w.access.deny(c.device, s)
	case "show":
		c.show(s)
	case "kick":
		c.kick(s)
	case "delete":
		c.deleteSession(s)
	case "ban":
		c.ban(s)
	case "unban":
		c.unban()
	default:
		panic("unknown verb: " + s.verb())
	}
}

func (w *world) client(name string) *client {
	if i := slices.IndexFunc(w.clients, func(c *client) bool { return c.name == name }); i >= 0 {
		return w.clients[i]
	}
	return nil
}

func (w *world) supervise() {
	for _, b := range w.brokers {
		b.supervise()
	}
	w.connectWitnesses()
}

// supervise restarts the nodes that have lost power.
func (b *broker) supervise() {
	for _, p := range b.nodes {
		p.runHandler()
		switch {
		case p.disk.Failing():
			b.reprieve()
		case p.lostPower():
			p.restart(step{"crash"})
		case isClosed(p.exited):
			b.w.abort("broker exited", "%v", p.err)
		}
	}
}

func (w *world) repair() {
	for _, b := range w.brokers {
		b.repair()
	}
	for _, l := range w.links {
		l.repair()
	}
	w.linkFaults.end(w.now())
	w.webhook.setFault(nil)
}

// auditorOf names a client that reads the retained messages at the end of a run, and on each node
// that is added. No step of a script disturbs it.
func auditorOf(s *site) string { return "auditor-" + s.name }

// drain ends all faults and brings every client back, without restarting a running broker. The
// oracle then expects all pending messages, and full service.
func (w *world) drain() {
	w.tracef("--- the faults end")
	w.repaired = w.now()
	w.repair()
	for _, b := range w.brokers {
		b.reprieve()
	}
	w.supervise()
	for _, c := range w.clients {
		c.fuse = fuse{}
		c.resume()
	}
	grace := w.sites[0].grace()
	w.sleep(grace + pause)
	w.restoreConsumers()
	w.webhook.awaitRecovery()
	w.supervise()
	for _, c := range w.clients {
		if c.bans.overlaps(at(never)) {
			c.unban()
		}
	}
	w.enroll(where(w.clients, func(c *client) bool { return c.stored && !c.online() }))
	// A full store disconnects MQTT 3 publishers until the subscribers have read their backlog.
	serve := func(waits ...time.Duration) {
		for _, wait := range waits {
			for _, c := range w.clients {
				c.online()
			}
			w.supervise()
			w.sleep(wait + pause)
		}
	}
	serve(grace, w.longestDelay()+w.bridgeDrainTime(), grace)
	// The messages that they then repeat can fill the store again, delayed ones until they are due.
	const maxRounds = 6
	isRepeating := func(c *client) bool { return c.conn == nil && len(c.requests) > 0 }
	isWaiting := func(m *message) bool { return m.delayed() && m.sent.to+m.delay > w.now() }
	for i := 0; i < maxRounds && (slices.ContainsFunc(w.messages, isWaiting) || slices.ContainsFunc(w.clients, isRepeating)); i++ {
		serve(w.longestDelay()+w.bridgeDrainTime(), grace)
	}
	w.drained = w.now()
	for _, site := range w.sites {
		w.perform(stepf("subscribe %s qos=1", auditorOf(site)))
	}
	for _, c := range w.clients {
		c.publish(stepf("publish topic=a/1 qos=1"))
	}
	w.sleep(2 * w.retryTime()) // a success on the same topic starts another retry
	w.sleep(2*grace + pause)
	w.supervise()
	w.listProblems()
	w.auditPrograms()
	w.auditBridge()
	w.webhook.audit()
	if w.hasUsers {
		w.brokers[0].auditUsers()
	}
	for _, b := range w.brokers {
		b.survey()
		b.listMessages()
		b.auditTags()
		b.auditTimes()
		for _, p := range b.nodes {
			p.collectDrops()
		}
	}
	w.end = w.now()
}

// longestDelay returns the time until all delayed messages and wills must have been published.
func (w *world) longestDelay() (d time.Duration) {
	for _, m := range w.messages {
		d = max(d, m.delay)
	}
	return d + willGrace
}
