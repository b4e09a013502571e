//go:build slow || long

package limits

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fleet is a group of devices with persistent sessions. Each subscribes to a topic of its own, on
// which the messages are numbered from 0.
type fleet struct {
	addr, name string
	devices    []device
}

type device struct {
	hello    *mqtt.Connect
	topic    string
	conn     *wire.Conn
	received int
}

func newFleet(t *testing.T, addr, name string, size int) *fleet {
	f := &fleet{addr: addr, name: name, devices: make([]device, size)}
	for i := range f.devices {
		id := fmt.Sprintf("%s-%d", name, i)
		f.devices[i] = device{hello: makePersistent(hello(mqtt.V5, id)), topic: name + "/" + id + "/command"}
	}
	t.Cleanup(f.drop)
	return f
}

// each runs do for all devices at once.
func (f *fleet) each(do func(*device) error) error {
	var all errgroup.Group
	for i := range f.devices {
		all.Go(func() error {
			if err := do(&f.devices[i]); err != nil {
				return fmt.Errorf("%s: %w", f.devices[i].hello.ClientID, err)
			}
			return nil
		})
	}
	return all.Wait()
}

// retry behaves like a real device, which tries again if the broker is busy or slow to respond.
func retry(do func() error) (err error) {
	testutil.Within(3*testutil.Timeout, func() bool { err = do(); return err == nil })
	return err
}

func openPatiently(addr string, p *mqtt.Connect) (conn *wire.Conn, ack *mqtt.Connack, err error) {
	err = retry(func() (err error) {
		conn, ack, err = mqtttest.Open(addr, p)
		return err
	})
	return conn, ack, err
}

// join connects and subscribes all devices at once.
func (f *fleet) join() error {
	return f.each(func(d *device) error {
		return retry(func() (err error) {
			d.conn, _, err = openPatiently(f.addr, d.hello)
			if err != nil {
				return err
			}
			err = subscribeTo(d.conn, d.topic, 1)
			if err != nil {
				_ = d.conn.Close()
			}
			return err
		})
	})
}

// drop closes the connections without DISCONNECT, like a network outage.
func (f *fleet) drop() {
	for i := range f.devices {
		if d := &f.devices[i]; d.conn != nil {
			_ = d.conn.Close()
			d.conn = nil
		}
	}
}

// send publishes the messages with the numbers from first to last to each device, and waits for the
// acknowledgments. The publishers work concurrently.
func (f *fleet) send(publishers, first, last, size int) error {
	var all errgroup.Group
	for p := range publishers {
		all.Go(func() error {
			return publishAll(f.addr, fmt.Sprintf("to-%s-%d", f.name, p), func(yield func(string, []byte) bool) {
				for number := first; number <= last; number++ {
					payload := make([]byte, size)
					binary.BigEndian.PutUint32(payload, uint32(number))
					for i := p; i < len(f.devices); i += publishers {
						if !yield(f.devices[i].topic, payload) {
							return
						}
					}
				}
			})
		})
	}
	return all.Wait()
}

// publishAll publishes the messages with QoS 1, and waits for their acknowledgments.
func publishAll(addr, id string, messages func(yield func(topic string, payload []byte) bool)) error {
	const batchMessages, batchBytes = 20, 256 * kib // mosquitto's Receive Maximum is 20
	c, ack, err := openPatiently(addr, hello(mqtt.V5, id))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	window := batchMessages
	if ack.ReceiveMaximum != nil {
		window = min(int(*ack.ReceiveMaximum), batchSize)
	}
	var batch []wire.Packet
	bytes := 0
	flush := func() error {
		defer func() { batch, bytes = batch[:0], 0 }()
		return retry(func() error {
			err := c.Send(batch...)
			if err == nil {
				err = awaitAcks(c, 1, len(batch))
			}
			if err != nil {
				_ = c.Close()
				if next, _, err := openPatiently(addr, hello(mqtt.V5, id)); err == nil {
					c = next
				}
			}
			return err
		})
	}
	for topic, payload := range messages {
		batch = append(batch, &mqtt.Publish{QoS: 1, PacketID: uint16(len(batch) + 1), Topic: []byte(topic), Payload: payload})
		bytes += len(payload)
		if len(batch) == window || bytes >= batchBytes {
			if err := flush(); err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
		}
	}
	return flush()
}

// receive makes all devices receive their messages up to the number last, in order. It skips those
// that were sent again. A device that has no connection resumes its session.
func (f *fleet) receive(last int) error {
	return f.each(func(d *device) error {
		for d.received <= last {
			if d.conn == nil {
				conn, ack, err := openPatiently(f.addr, d.hello)
				d.conn = conn
				if err != nil {
					return err
				}
				if !ack.SessionPresent {
					return errors.New("the session is gone")
				}
			}
			p, err := d.conn.Read(3 * testutil.Timeout)
			if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
				return fmt.Errorf("message %d did not arrive", d.received)
			}
			m, ok := p.(*mqtt.Publish)
			if !ok { // the broker disconnects a client that does not read for 30 s
				_ = d.conn.Close()
				d.conn = nil
				continue
			}
			switch number := int(binary.BigEndian.Uint32(m.Payload)); {
			case number > d.received:
				return fmt.Errorf("received message %d, want %d", number, d.received)
			case number == d.received:
				d.received++
			}
			_ = d.conn.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID})
		}
		return nil
	})
}

// storm connects and disconnects the fleet, leaves a message for each device, and lets all devices
// return at once.
func (f *fleet) storm() error {
	if err := f.join(); err != nil {
		return err
	}
	f.drop()
	if err := f.send(1, 0, 0, 100); err != nil {
		return err
	}
	return f.receive(0)
}
