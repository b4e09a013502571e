package fleet

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Presence is a fleet that uses the presence pattern. Each device has its own topic, with a
// retained will message "offline" and a retained birth message "online" that it publishes right
// after connecting. Both payloads end with the sequence number of the CONNECT. A device reconnects
// whenever its connection ends, except that every tenth device never returns. The fleet mixes MQTT
// versions, session types, will delays, and the QoS of will and birth messages.
type Presence struct {
	Name string // first topic level, and prefix of the client IDs
	Size int

	t       testing.TB
	devices []*device
	addrs   atomic.Pointer[[]string] // the addresses that devices try in turn
	dialing chan struct{}
	live    mqtttest.Inbox
	running sync.WaitGroup
}

type device struct {
	index int
	move  chan struct{}
	// number of the current CONNECT once the birth message is sent; 0 between connections
	online atomic.Int64
	dead   atomic.Bool
	// refused holds the numbers of the CONNECTs that the broker refused.
	refused sync.Map
}

// Start connects the devices to the first address, and returns once the retained messages show all
// of them as online. When they reconnect, they use the fallback addresses.
func (p *Presence) Start(t testing.TB, home string, fallbacks ...string) {
	t.Helper()
	p.t, p.dialing = t, make(chan struct{}, 2000)
	p.addrs.Store(&[]string{home})
	t.Cleanup(p.running.Wait)
	for i := range p.Size {
		d := &device{index: i, move: make(chan struct{}, 1)}
		p.devices = append(p.devices, d)
		p.running.Go(func() { p.run(d) })
	}
	p.awaitRetained(home, func(*device) bool { return false })
	p.addrs.Store(&fallbacks)
}

// Watch subscribes at addr with a persistent QoS 2 session, to check the order of live deliveries.
// Call it again after a restart of that broker.
func (p *Presence) Watch(addr string) {
	p.t.Helper()
	watcher := mqtttest.ResumeAsync(p.t, addr, p.Name+"-watch", &p.live)
	if !watcher.SessionPresent {
		testutil.Must(p.t, watcher.SubscribeRetrying(2, p.Name+"/#"))
	}
}

// Move makes every device open a new connection while its old one is still open.
func (p *Presence) Move() {
	for _, d := range p.devices {
		d.online.Store(0)
		d.move <- struct{}{}
	}
}

func (p *Presence) topic(d *device) string { return p.Name + "/" + strconv.Itoa(d.index) }

func (p *Presence) run(d *device) {
	var old *wire.Conn
	defer func() { closeConn(old) }()
	for n, connected := 1, false; p.t.Context().Err() == nil; n++ {
		// Half of the dying devices make one last attempt, which the broker may refuse.
		last := connected && dies(d.index)
		if last && d.index%20 == 0 {
			break
		}
		conn, err := p.connect(d, n)
		if err != nil && !last {
			// simulates a device's backoff
			time.Sleep(time.Duration(200+d.index%800) * time.Millisecond)
			continue
		}
		closeConn(old)
		old, connected = conn, true
		if last {
			break
		}
		ended := make(chan struct{})
		p.running.Go(func() { drain(conn); close(ended) })
		d.online.Store(int64(n))
		select {
		case <-ended:
		case <-d.move:
		case <-p.t.Context().Done():
		}
		d.online.Store(0)
	}
	d.dead.Store(true)
}

func closeConn(conn *wire.Conn) {
	if conn != nil {
		_ = conn.Close()
	}
}

// connect makes a device's nth connection attempt, and completes the QoS handshake of its birth
// message.
func (p *Presence) connect(d *device, n int) (*wire.Conn, error) {
	p.dialing <- struct{}{}
	defer func() { <-p.dialing }()
	kind, topic := d.index/10, []byte(p.topic(d))
	hello := mqtttest.Hello(p.Name + "-" + strconv.Itoa(d.index))
	hello.HasWill, hello.Will = true, mqtt.Will{Topic: topic, Payload: fmt.Append(nil, "offline ", n), QoS: byte(kind % 3), Retain: true}
	switch (kind + d.index) % 5 {
	case 0:
		hello.Version = mqtt.V311
	case 1:
		hello.Version, hello.CleanStart = mqtt.V31, false
	case 2:
		hello.CleanStart, hello.SessionExpiry = false, 3600
	case 3:
		hello.CleanStart, hello.SessionExpiry, hello.Will.Delay = false, 3600, 1
	}
	birth := &mqtt.Publish{Topic: topic, Payload: fmt.Append(nil, "online ", n), QoS: byte(kind / 3 % 3), Retain: true}
	if birth.QoS > 0 {
		birth.PacketID = uint16(n) // a resumed session may still hold the previous packet ID
	}
	addrs := *p.addrs.Load()
	conn, err := mqtttest.DialConn(addrs[(d.index+n)%len(addrs)], hello.Version)
	if err != nil {
		return nil, err
	}
	err = p.handshake(d, n, conn, hello, birth)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

func (p *Presence) handshake(d *device, n int, conn *wire.Conn, hello *mqtt.Connect, birth *mqtt.Publish) error {
	before, after := []wire.Packet{hello}, []wire.Packet{birth}
	if d.index/90%2 == 0 { // the device does not wait for CONNACK
		before, after = append(before, birth), nil
	}
	if err := conn.Send(before...); err != nil {
		return err
	}
	connack, err := mqtttest.Read[mqtt.Connack](conn)
	if err != nil {
		return err
	}
	if connack.Code != mqtt.Success {
		d.refused.Store(n, true)
		return &mqtttest.RefusedError{Code: connack.Code}
	}
	for range birth.QoS {
		if err := conn.Send(after...); err != nil {
			return err
		}
		ack, err := mqtttest.Read[mqtt.Ack](conn)
		if err != nil {
			return err
		}
		if ack.Code >= mqtt.UnspecifiedError {
			return &mqtttest.RefusedError{Code: ack.Code}
		}
		after = nil
		if ack.Type == mqtt.PUBREC {
			after = append(after, &mqtt.Ack{Type: mqtt.PUBREL, PacketID: ack.PacketID})
		}
	}
	return conn.Send(after...)
}

// Check waits until a subscriber at addr sees the surviving devices as online and the others as
// offline, and checks that this state is stable. It also checks the subscriber that Watch created,
// which must not have received a will after the birth message of a later connection, or the will of
// a refused CONNECT. Check returns the number of wills of surviving devices that this subscriber
// received.
func (p *Presence) Check(addr string) (survivorWills int) {
	p.t.Helper()
	began := time.Now()
	isDead := func(d *device) bool { return dies(d.index) }
	p.awaitRetained(addr, isDead)
	took := time.Since(began)
	testutil.WaitUntil(time.Now().Add(quietTime))
	p.awaitRetained(addr, isDead)

	lastBirth, refusals := make([]int, p.Size), 0
	seen := map[mqtttest.Delivery]bool{}
	for _, m := range p.live.Deliveries() {
		if seen[m] && m.QoS == 1 { // redelivered, because the subscriber lost its connection
			continue
		}
		seen[m] = true
		var state string
		var n, i int
		if _, err := fmt.Sscan(m.Payload+" "+strings.TrimPrefix(m.Topic, p.Name+"/"), &state, &n, &i); err != nil {
			p.t.Fatalf("%+v: %v", m, err)
		}
		if _, refused := p.devices[i].refused.Load(n); refused {
			p.t.Errorf("%s: %q belongs to a refused CONNECT", m.Topic, m.Payload)
		}
		switch {
		case state == "online":
			lastBirth[i] = max(lastBirth[i], n)
		case n < lastBirth[i]:
			p.t.Errorf("%s: %q arrived after \"online %d\"", m.Topic, m.Payload, lastBirth[i])
		case !dies(i):
			survivorWills++
		}
	}
	for _, d := range p.devices {
		d.refused.Range(func(_, _ any) bool { refusals++; return true })
	}
	p.t.Logf("%d devices: presence was correct after %v, with %d refused CONNECTs and %d wills of surviving devices",
		p.Size, took.Round(100*time.Millisecond), refusals, survivorWills)
	return survivorWills
}

// awaitRetained subscribes at addr, and waits until the latest message of every device matches its
// actual state.
func (p *Presence) awaitRetained(addr string, isDead func(*device) bool) {
	p.t.Helper()
	var wrong []string
	describe := func() string {
		return fmt.Sprintf("%d devices are in the wrong state: %v", len(wrong), wrong[:min(len(wrong), 10)])
	}
	check := func(isRight func(*device) (bool, string)) bool {
		wrong = wrong[:0]
		for _, d := range p.devices {
			if ok, state := isRight(d); !ok {
				wrong = append(wrong, fmt.Sprintf("%s %q (connection %d)", p.topic(d), state, d.online.Load()))
			}
		}
		return len(wrong) == 0
	}
	testutil.Eventually(p.t, "the devices reconnect or die", func() bool {
		return check(func(d *device) (bool, string) {
			return (isDead(d) && d.dead.Load()) || (!isDead(d) && d.online.Load() != 0), ""
		})
	}, describe)

	var inbox mqtttest.Inbox
	reader := mqtttest.ConnectAsync(p.t, addr, p.Name+"-reader", &inbox)
	defer reader.Disconnect()
	testutil.Must(p.t, reader.SubscribeRetrying(1, p.Name+"/#"))
	testutil.Eventually(p.t, "the retained messages show which devices are connected", func() bool {
		if inbox.Len() < p.Size {
			return false
		}
		latest := inbox.Latest()
		return check(func(d *device) (bool, string) {
			state := latest[p.topic(d)]
			return (isDead(d) && strings.HasPrefix(state, "offline")) || state == fmt.Sprint("online ", d.online.Load()), state
		})
	}, describe, inbox.State)
}
