//go:build mosquitto || long

package bridge_test

import (
	"bufio"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// badLink forwards MQTT packets to a broker, and ends the connection in place of a random one.
type badLink struct {
	addr string

	mu      sync.Mutex
	random  *rand.Rand
	period  int // the average number of packets between two cuts, or 0 for no cuts
	down    bool
	cuts    int
	maxCuts int // 0 means unlimited
	open    []net.Conn
	remote  exchanges
}

func startBadLink(t *testing.T, to string, period int) *badLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	l := &badLink{addr: listener.Addr().String(), random: rand.New(rand.NewPCG(testutil.Seed(t), 0)), period: period}
	t.Cleanup(func() {
		_ = listener.Close()
		l.setDown(true)
	})
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			if far, err := net.Dial("tcp", to); err == nil {
				go l.forward(near, far, false)
				go l.forward(far, near, true)
			} else {
				_ = near.Close()
			}
		}
	}()
	return l
}

func (l *badLink) forward(from, to net.Conn, fromRemote bool) {
	defer from.Close()
	defer to.Close()
	l.mu.Lock()
	l.open = append(l.open, from)
	l.mu.Unlock()
	for in := bufio.NewReader(from); ; {
		first, _ := in.ReadByte() // the next read fails too
		length, err := binary.ReadUvarint(in)
		packet := append(binary.AppendUvarint([]byte{first}, length), make([]byte, length)...)
		body := packet[len(packet)-int(length):]
		if _, short := io.ReadFull(in, body); err != nil || short != nil || !l.passes() {
			return
		}
		l.remote.observe(first, body, fromRemote)
		if _, err := to.Write(packet); err != nil {
			return
		}
	}
}

func (l *badLink) passes() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.down && l.period > 0 && l.random.IntN(l.period) == 0 {
		l.cuts++
		if l.cuts == l.maxCuts {
			l.period = 0
		}
		return false
	}
	return !l.down
}

func (l *badLink) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
	if down {
		for _, nc := range l.open {
			_ = nc.Close()
		}
		l.open = nil
	}
}

func (l *badLink) cutAtRandom(period, maxCuts int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.period, l.maxCuts = period, maxCuts
}

// repair ends the random cuts, and returns their number.
func (l *badLink) repair() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.period = 0
	return l.cuts
}
