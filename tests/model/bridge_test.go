package model

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

const (
	bridgeStateTopic = "a/bridge/state"
	bridgeKeepAlive  = 5 * time.Second
	bridgeRecovery   = 8 * bridgeKeepAlive
)

// bridgeRules are the rules before any edit, one for each of the levels.
var bridgeRules = rules{{"a/#", "out", 2}, {"b/#", "in", 2}, {"c/#", "both", 2}}

// addBridge adds the remote brokers, and a bridge to them. Each site gets a witness: a client that
// receives everything, and so shows what has crossed the bridge.
func (w *world) addBridge(s script) {
	w.bridge, w.remote = s.declaration("bridge"), s.declaration("remote")
	var addresses []string
	for i := range w.setup.number("remotes") {
		settings := append([]string{w.access.loginSetting(), "diskReserve=4MB"}, w.remote.options()...)
		l := startLink(w, w.addBroker(fmt.Sprint("remote", i+1), step{"world"}, settings))
		w.links, addresses = append(w.links, l), append(addresses, l.listener.Addr().String())
	}
	if addresses == nil {
		return
	}
	w.noteSettings(w.bridge)
	w.addPlan(bridgeKind, "up", bridgeRules, append([]string{
		"address=" + strings.Join(addresses, ","), "clientId=bridge", "username=bridge", "password=" + password,
		fmt.Sprint("keepAlive=", bridgeKeepAlive), "reconnectMin=200ms", "reconnectMax=1s",
	}, w.bridge.options()...)...)
	for i, site := range w.sites {
		w.addClient(stepf("client %s expiry=86400 site=%d", witnessOf(site), i))
	}
}

func witnessOf(s *site) string { return "witness-" + s.name }

func (w *world) connectWitnesses() {
	isGranted := func(sub *subscription) bool { return sub.certain.from != never }
	for _, site := range w.sites {
		if c := w.client(witnessOf(site)); c != nil && c.online() && !slices.ContainsFunc(c.session.subscriptions, isGranted) {
			session := c.session
			c.subscribe(stepf("subscribe qos=2"))
			w.sleep(pause)
			if site == w.sites[0] && slices.ContainsFunc(session.subscriptions, isGranted) {
				w.unwitnessed.end(w.now())
			}
		}
	}
}

// bridgeDrainTime returns how long the bridge may need to forward its backlog.
func (w *world) bridgeDrainTime() (d time.Duration) {
	if len(w.links) == 0 {
		return 0
	}
	for _, m := range w.messages {
		d += 3 * w.links[0].transferTime(m.size+100)
	}
	// A fault can set a good message aside among those that are too large, and they take turns.
	wasFilled := func(s *site) bool { return s.fills != nil }
	if slices.ContainsFunc(w.messages, w.exceedsRemoteLimit) && slices.ContainsFunc(w.sites[1:], wasFilled) {
		d += 5 * time.Minute
	}
	return d + bridgeRecovery
}

// retryTime returns how long a retry may occupy the link. The remote broker reads all of a
// message that is too large for it.
func (w *world) retryTime() (d time.Duration) {
	for _, m := range where(w.messages, w.exceedsRemoteLimit) {
		d = max(d, w.links[0].transferTime(m.size+100))
	}
	return d
}

// auditBridge records the bridge's connections, and the retained messages on both sides.
func (w *world) auditBridge() {
	w.bridgeDrain = w.bridgeDrainTime()
	for _, l := range w.links {
		l.mu.Lock()
		w.bridgeDials = append(w.bridgeDials, l.dials...)
		l.mu.Unlock()
	}
	if len(w.links) != 1 {
		return
	}
	for _, b := range w.brokers {
		body, err := b.nodes[0].api("GET", "/retained?limit=200", nil)
		w.must("list the retained messages", err)
		var page struct {
			Messages []struct{ Topic, Payload, Encoding string }
		}
		w.must("decode the retained messages", json.Unmarshal(body, &page))
		b.retained = map[string]string{}
		for _, m := range page.Messages {
			payload := decodePayload(m.Payload, m.Encoding)
			b.retained[m.Topic] = string(payload[:min(len(payload), idDigits)])
		}
	}
}

// A link relays the connections of the bridge to one remote broker.
type link struct {
	host     *memnet.Host
	listener net.Listener
	rate     int // bytes per second; 0 means unlimited
	buffer   int // bytes that a sender can write before it notices that the link is slow

	mu      sync.Mutex
	fuse    fuse
	repairs atomic.Int64
	dials   []instant
}

func startLink(w *world, to *broker) *link {
	l := &link{host: w.net.NewHost(), rate: w.setup.number("rate"), buffer: cmp.Or(w.setup.number("buffer"), memnet.SocketBuffer)}
	l.listener, _ = l.host.Listen("127.0.0.1:0")
	go func() {
		for {
			accepted, err := l.listener.Accept()
			if err != nil {
				return
			}
			l.mu.Lock()
			l.dials = append(l.dials, w.now())
			l.mu.Unlock()
			if near, far := accepted.(*memnet.Socket), l.host.Connect(to.nodes[0].port); far == nil {
				_ = near.Close()
			} else {
				go l.relay(near, far)
				go l.relay(far, near)
			}
		}
	}()
	return l
}

// relay copies packets in one direction.
func (l *link) relay(from, to *memnet.Socket) {
	defer to.Close()
	const chunk = 8 * kb
	from.SetCapacity(l.buffer)
	for in := bufio.NewReader(from); ; {
		first, _ := in.ReadByte() // the next read fails too
		length, err := binary.ReadUvarint(in)
		if err != nil {
			return
		}
		passes, repairs := false, l.repairs.Load()
		l.mu.Lock()
		survives := l.fuse.pass(func() { passes = true })
		l.mu.Unlock()
		if passes {
			_, err = to.Write(binary.AppendUvarint([]byte{first}, length))
			for left := int(length); left > 0 && err == nil; left -= chunk {
				time.Sleep(l.transferTime(min(left, chunk)))
				_, err = io.CopyN(to, in, int64(min(left, chunk)))
			}
		}
		// The link may have been repaired while a large packet was on its way.
		survives = survives || (passes && l.repairs.Load() != repairs)
		if !survives {
			l.host.Unplug()
		}
		if !survives || err != nil {
			return
		}
	}
}

func (l *link) transferTime(bytes int) time.Duration {
	if l.rate == 0 {
		return 0
	}
	return time.Duration(bytes) * time.Second / time.Duration(l.rate)
}

func (w *world) breakLink(s step) {
	if len(w.links) == 0 {
		w.skip("there is no bridge")
		return
	}
	w.linkFaults = append(w.linkFaults, since(w.now()))
	l := w.links[max(slices.Index(w.brokers, w.broker(s))-1, 0)]
	if s.number("packet") == 0 {
		l.host.Unplug()
	} else {
		l.setFuse(newFuse(s))
	}
}

// suspendLinks cuts the links until resume is called. A link that had a fault stays cut.
func (w *world) suspendLinks() (resume func()) {
	for _, l := range w.links {
		l.host.Unplug()
	}
	return func() {
		for _, l := range w.links {
			if !w.linkFaults.overlaps(at(never)) {
				l.host.PlugIn()
			}
		}
	}
}

func (l *link) setFuse(f fuse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fuse = f
}

func (l *link) repair() {
	l.repairs.Add(1)
	l.setFuse(fuse{})
	l.host.PlugIn()
}

func (l *link) close() {
	l.host.Unplug()
	_ = l.listener.Close()
}
