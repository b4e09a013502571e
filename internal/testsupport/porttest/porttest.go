// Package porttest gives ports to tests that start a server, or that need an address where nobody listens.
//
// A port stays reserved while nobody listens on it: before the server has started, and after it was killed. Tests of all
// processes on the machine respect that.
package porttest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Ports lie above RocketMQ's default ones, and below those that the kernel gives to outgoing connections (32768 and up on Linux).
// All have five digits, so a relay can put its address in place of a broker's without changing the length of a frame.
const (
	firstPort = 11_000
	lastPort  = 32_000
	tries     = 400
)

// Row is TCP ports in a row that are reserved until Close.
type Row struct {
	First int

	// A UDP socket with the number of each port is its lock. It is not in the server's way, and ends with the process.
	locks []net.PacketConn
}

// Reserve finds n ports in a row that are free and not reserved.
func Reserve(n int) (*Row, error) {
	var err error
	for range tries {
		r := &Row{First: firstPort + rand.IntN(lastPort-firstPort-n)}
		if err = r.lock(n); err == nil {
			return r, nil
		}
		r.Close()
	}
	return nil, fmt.Errorf("no %d free ports in a row after %d tries: %w", n, tries, err)
}

func (r *Row) lock(n int) error {
	for port := r.First; port < r.First+n; port++ {
		lock, err := net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			return err
		}
		r.locks = append(r.locks, lock)
		l, err := net.Listen("tcp", ":"+strconv.Itoa(port)) //nolint:gosec // some servers listen on all addresses; this is closed at once
		if err != nil {
			return err
		}
		_ = l.Close()
	}
	return nil
}

// Close gives the ports back.
func (r *Row) Close() {
	for _, lock := range r.locks {
		_ = lock.Close()
	}
}

// Addr reserves a port until the test ends, and returns its address on 127.0.0.1.
func Addr(t testing.TB) string {
	t.Helper()
	return "127.0.0.1:" + Port(t)
}

// Port reserves a port until the test ends.
func Port(t testing.TB) string {
	t.Helper()
	r, err := Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return strconv.Itoa(r.First)
}
