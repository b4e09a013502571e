package rocketmq

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A node's request begins with: length(4) header type(1) header length(3) code(2).
const (
	lengthSize = 4
	codeOffset = 8

	codePull      = 11
	codeSend      = 310
	codeSendBatch = 320

	meterBuffer = 64 << 10
)

// Traffic is what a node has exchanged with the broker.
type Traffic struct {
	Requests     int64 // of all kinds
	Sends, Pulls int64
	Received     int64 // bytes
}

// Meter is a TCP proxy that counts the traffic between one node and the broker, which neither of
// them reports. It also proxies the name server, to put its own address into the routes.
type Meter struct {
	// Namesrv is the address that the node must use for the name server.
	Namesrv string

	delay   time.Duration // in each direction
	stop    context.CancelFunc
	running sync.WaitGroup

	requests, sends, pulls, received atomic.Int64
}

// StartMeter starts a meter for one node. The caller must close it.
func (c *Cluster) StartMeter() (*Meter, error) { return c.StartRelay(0) }

// StartRelay starts a meter that also adds the given time to each round trip.
func (c *Cluster) StartRelay(roundTrip time.Duration) (*Meter, error) {
	return startMeter(c.Namesrv(), c.addr, roundTrip)
}

func startMeter(namesrv, broker string, roundTrip time.Duration) (*Meter, error) {
	ctx, stop := context.WithCancel(context.Background())
	m := &Meter{delay: roundTrip / 2, stop: stop}
	own, err := m.listen(ctx, broker, m.countRequest, m.countResponse)
	if err == nil {
		unchanged := func(frame []byte) []byte { return frame }
		m.Namesrv, err = m.listen(ctx, namesrv, unchanged, func(frame []byte) []byte {
			frame = bytes.ReplaceAll(frame, []byte(broker), []byte(own))
			binary.BigEndian.PutUint32(frame, uint32(len(frame)-lengthSize))
			return frame
		})
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// Traffic returns the totals since the meter was started.
func (m *Meter) Traffic() Traffic {
	return Traffic{Requests: m.requests.Load(), Sends: m.sends.Load(), Pulls: m.pulls.Load(), Received: m.received.Load()}
}

// Close closes the meter's ports and connections.
func (m *Meter) Close() {
	m.stop()
	m.running.Wait()
}

func (m *Meter) countRequest(frame []byte) []byte {
	m.requests.Add(1)
	switch binary.BigEndian.Uint16(frame[codeOffset:]) {
	case codePull:
		m.pulls.Add(1)
	case codeSend, codeSendBatch:
		m.sends.Add(1)
	}
	return frame
}

func (m *Meter) countResponse(frame []byte) []byte {
	m.received.Add(int64(len(frame)))
	return frame
}

// frameFilter returns the frame to forward in place of the given one.
type frameFilter func(frame []byte) []byte

// listen proxies a server until ctx is done, and returns the proxy's address.
func (m *Meter) listen(ctx context.Context, server string, requests, responses frameFilter) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })

	m.running.Go(func() {
		for {
			node, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := new(net.Dialer).DialContext(ctx, "tcp", server)
			if err != nil {
				_ = node.Close() // the node reports the failure
				continue
			}
			m.running.Go(func() { m.forwardFrames(ctx, upstream, node, requests) })
			m.running.Go(func() { m.forwardFrames(ctx, node, upstream, responses) })
		}
	})
	return listener.Addr().String(), nil
}

// forwardFrames copies frames until a connection fails or ctx is done, and then closes dst.
func (m *Meter) forwardFrames(ctx context.Context, dst, src net.Conn, filter frameFilter) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = dst.Close() })

	in, out := bufio.NewReaderSize(src, meterBuffer), bufio.NewWriterSize(dst, meterBuffer)
	if m.delay > 0 {
		line := newDelayLine(ctx, m.delay)
		out.Reset(line)
		m.running.Go(func() {
			line.drainTo(dst)
			cancel()
		})
	}
	var frame []byte
	for {
		length, err := in.Peek(lengthSize)
		if err != nil {
			return
		}
		size := lengthSize + int(binary.BigEndian.Uint32(length))
		frame = slices.Grow(frame[:0], size)[:size]
		if _, err := io.ReadFull(in, frame); err != nil {
			return
		}

		// Frames that arrive together leave together, so that the receiver wakes up no more often
		// than without the meter.
		_, err = out.Write(filter(frame))
		if err == nil && in.Buffered() == 0 {
			err = out.Flush()
		}
		if err != nil {
			return
		}
	}
}
