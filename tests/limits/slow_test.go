//go:build slow || long

package limits

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	publishers    = 4
	published     = 51_200 // number of QoS 1 messages per publisher
	publishedQoS2 = 2_000  // number of messages from the QoS 2 publisher
	payloadSize   = 1200
	batchSize     = 512 // messages that a publisher sends before it waits for their acknowledgments
	unacked       = 100 // Receive Maximum of the subscriber that does not acknowledge

	filter1, filter2 = "one/#", "two/#"

	// slowBound limits the broker's memory growth while it receives 240 MB that four subscribers do
	// not consume. It allows for the cached tail of the log (16 MiB), batches in flight and 256 KiB
	// send queues, plus the same amount again in uncollected garbage.
	slowBound = 96 * mib
)

// Subscribers that stop reading or acknowledging use a bounded amount of broker memory, no matter
// how much is published, and other subscribers are unaffected. When the stalled subscribers resume,
// they receive all QoS 1 and QoS 2 messages in order.
func TestSubscribersThatStop(t *testing.T) {
	// a window this large exceeds the kernel's buffers, so the broker's queues fill up
	b := start(t, "maxInflight=8192")
	before := settledRSS(t, b, afterStart)

	healthy := newConsumer(t, b, "healthy", filter1, 1, publishers*published)
	stopped := newConsumer(t, b, "stopped", filter1, 1, publishers*published)
	stopped2 := newConsumer(t, b, "stopped2", filter2, 2, publishedQoS2)
	silent := newConsumer(t, b, "silent", filter1, 1, publishers*published)
	zero := newConsumer(t, b, "zero", filter1, 0, 0)
	// shrink these socket buffers; the other two subscribers are limited by their receive windows
	for _, c := range []*consumer{stopped, zero} {
		if err := c.conn.Net().(*net.TCPConn).SetReadBuffer(4 * kib); err != nil {
			t.Fatal(err)
		}
	}

	peak := peakDuring(t, b.AnonymousRSS, func() {
		var all errgroup.Group
		for i := range publishers {
			all.Go(func() error { return publish(b.TCP, fmt.Sprintf("one/%d", i), 1, i, published) })
		}
		all.Go(func() error { return publish(b.TCP, "two/0", 2, 0, publishedQoS2) })
		all.Go(healthy.receiveAll)
		if err := all.Wait(); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the broker logs the dropped QoS 0 messages", func() bool {
			return strings.Contains(b.Log(), "messages dropped")
		})
	})
	t.Logf("%d KiB after startup, at most %d KiB while %d MB were published",
		before/kib, peak/kib, publishers*published*payloadSize/1_000_000)
	if peak-before > slowBound {
		t.Errorf("resident memory grew by %d KiB, want at most %d", (peak-before)/kib, slowBound/kib)
	}

	silent.readWindow(t)
	var rest errgroup.Group
	rest.Go(silent.receiveAll)
	rest.Go(stopped2.receiveAll)
	awaitClosedByBroker(t, stopped.conn)
	rest.Go(stopped.receiveAll)
	if err := rest.Wait(); err != nil {
		t.Fatal(err)
	}
	checkServing(t, b)
}

// peakDuring runs f and returns the highest value that measure returned while it ran.
func peakDuring(t *testing.T, measure func() (int64, error), f func()) int64 {
	t.Helper()
	var peak atomic.Int64
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			now, err := measure()
			if err != nil {
				t.Error(err)
				return
			}
			peak.Store(max(peak.Load(), now))
			select {
			case <-done:
				return
			case <-time.After(sampleInterval):
			}
		}
	})
	defer watching.Wait()
	defer close(done)
	f()
	last, err := measure()
	testutil.Must(t, err)
	return max(peak.Load(), last)
}

// publish sends count messages to a topic and waits for their acknowledgments. Each payload begins
// with the publisher's number and the message's number.
func publish(addr, topic string, qos byte, publisher, count int) error {
	c, _, err := mqtttest.Open(addr, hello(mqtt.V5, "publisher/"+topic))
	if err != nil {
		return err
	}
	defer c.Close()
	return publishOver(c, topic, qos, publisher, count)
}

// publishOver is like publish, but uses an existing connection.
func publishOver(c *wire.Conn, topic string, qos byte, publisher, count int) error {
	for at := 0; at < count; {
		var batch []wire.Packet
		for ; len(batch) < batchSize && at < count; at++ {
			payload := make([]byte, payloadSize)
			binary.BigEndian.PutUint32(payload, uint32(publisher))
			binary.BigEndian.PutUint32(payload[4:], uint32(at))
			batch = append(batch, &mqtt.Publish{QoS: qos, PacketID: uint16(len(batch) + 1), Topic: []byte(topic), Payload: payload})
		}
		if err := c.Send(batch...); err != nil {
			return fmt.Errorf("publish to %s: %w", topic, err)
		}
		if err := awaitAcks(c, qos, len(batch)); err != nil {
			return fmt.Errorf("publish to %s: %w", topic, err)
		}
	}
	return nil
}

// awaitAcks waits until count messages are acknowledged.
func awaitAcks(c *wire.Conn, qos byte, count int) error {
	for count > 0 {
		a, err := mqtttest.Read[mqtt.Ack](c)
		if err != nil {
			return err
		}
		switch {
		case a.Code >= mqtt.UnspecifiedError:
			return fmt.Errorf("%s with %s", a.Type, a.Code)
		case qos == 2 && a.Type == mqtt.PUBREC:
			if err := c.Send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: a.PacketID}); err != nil {
				return err
			}
		default:
			count--
		}
	}
	return nil
}

// consumer is a subscriber. Its session is persistent unless it subscribes with QoS 0.
type consumer struct {
	addr  string
	hello *mqtt.Connect
	conn  *wire.Conn
	want  int // total number of messages expected

	got        int
	expect     [publishers]uint32 // next expected message number of each publisher
	unreleased map[uint16]bool    // QoS 2 packet IDs awaiting PUBREL
	unacked    []uint16           // QoS 1 packet IDs that readWindow left unacknowledged
}

func newConsumer(t *testing.T, b *broker.Broker, id, filter string, qos byte, want int) *consumer {
	t.Helper()
	c := &consumer{addr: b.TCP, hello: hello(mqtt.V5, id), want: want, unreleased: map[uint16]bool{}}
	if qos > 0 {
		makePersistent(c.hello)
	}
	if id == "silent" {
		c.hello.ReceiveMaximum = unacked
	}
	client := mqtttest.Connect(t, b.TCP, c.hello)
	client.Subscribe(filter, qos)
	c.conn = client.Conn
	return c
}

// receiveAll receives and acknowledges messages until it has all of them. It reconnects if the
// connection is closed.
func (c *consumer) receiveAll() error {
	if err := c.release(); err != nil {
		return err
	}
	for c.got < c.want {
		p, err := c.conn.Read(testutil.Timeout)
		if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
			return fmt.Errorf("%s got %d of %d messages, and then nothing for %s", c.hello.ClientID, c.got, c.want, testutil.Timeout)
		}
		if err != nil {
			err = c.resume()
		} else {
			err = c.handle(p)
		}
		if err != nil {
			return fmt.Errorf("%s, after %d messages: %w", c.hello.ClientID, c.got, err)
		}
	}
	return c.conn.Send(&mqtt.Disconnect{})
}

func (c *consumer) handle(p any) error {
	switch p := p.(type) {
	case *mqtt.Publish:
		return c.message(p)
	case *mqtt.Ack: // PUBREL
		delete(c.unreleased, p.PacketID)
		c.acknowledge(mqtt.PUBCOMP, p.PacketID)
	case *mqtt.Disconnect:
		return fmt.Errorf("DISCONNECT with %s", p.Code)
	}
	return nil
}

func (c *consumer) message(p *mqtt.Publish) error {
	publisher, number := binary.BigEndian.Uint32(p.Payload), binary.BigEndian.Uint32(p.Payload[4:])
	again := number < c.expect[publisher]
	switch {
	case p.QoS == 2 && c.unreleased[p.PacketID]: // a retransmission
	case again && p.QoS == 1 && p.Dup:
	case number != c.expect[publisher]:
		return fmt.Errorf("received message %d of publisher %d, want %d", number, publisher, c.expect[publisher])
	default:
		c.expect[publisher]++
		c.got++
	}
	if p.QoS == 2 {
		c.unreleased[p.PacketID] = true
		c.acknowledge(mqtt.PUBREC, p.PacketID)
	} else {
		c.acknowledge(mqtt.PUBACK, p.PacketID)
	}
	return nil
}

// acknowledge ignores errors, because the next read also fails and the client then reconnects.
func (c *consumer) acknowledge(t mqtt.Type, id uint16) {
	_ = c.conn.Send(&mqtt.Ack{Type: t, PacketID: id})
}

// resume reconnects, and checks that the session is present.
func (c *consumer) resume() (err error) {
	_ = c.conn.Close()
	c.conn, err = mqtttest.DialConn(c.addr, mqtt.V5)
	if err != nil {
		return err
	}
	a, err := mqtttest.Call[mqtt.Connack](c.conn, c.hello)
	if err == nil && !a.SessionPresent {
		err = fmt.Errorf("CONNACK without Session Present: %s", a.Code)
	}
	return err
}

// readWindow reads the messages sent to a client that has acknowledged nothing, and checks that
// their number equals the client's Receive Maximum. A PINGRESP marks the end of the messages.
func (c *consumer) readWindow(t *testing.T) {
	t.Helper()
	testutil.Must(t, c.conn.Send(wire.Ping{}))
	for {
		p, err := c.conn.Read(testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		m, ok := p.(*mqtt.Publish)
		if !ok {
			break
		}
		c.unacked = append(c.unacked, m.PacketID)
		c.expect[binary.BigEndian.Uint32(m.Payload)]++
		c.got++
	}
	if len(c.unacked) != unacked {
		t.Errorf("a client with Receive Maximum %d was sent %d messages", unacked, len(c.unacked))
	}
}

// release acknowledges the messages that readWindow read.
func (c *consumer) release() error {
	for _, id := range c.unacked {
		if err := c.conn.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: id}); err != nil {
			return err
		}
	}
	return nil
}

// awaitClosedByBroker waits until the broker closes the connection of a client that does not read.
// The client detects the close when a write fails.
func awaitClosedByBroker(t *testing.T, c *wire.Conn) {
	t.Helper()
	const writeTimeout = 30 * time.Second // the broker's write timeout
	if !testutil.Within(writeTimeout+testutil.Timeout, func() bool { return c.Send(wire.Ping{}) != nil }) {
		t.Errorf("a client that does not read is still connected after %s", writeTimeout+testutil.Timeout)
	}
}
