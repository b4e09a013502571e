// Package porttest allocates ports for tests that start a server or need an address with no
// listener.
//
// A port stays reserved even while nothing listens on it, such as before the server starts or after
// it is killed. Reservations apply across all test processes on the machine.
package porttest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Ports are taken from above RocketMQ's default ports and below the kernel's ephemeral range (32768
// and up on Linux). They all have five digits, so a relay can substitute its own address for a
// broker's without changing the length of a frame.
const (
	firstPort = 11_000
	lastPort  = 32_000
	tries     = 400
)

// Range is a range of consecutive TCP ports that are reserved until Close.
type Range struct {
	First int

	// Each port is locked by binding the UDP port with the same number. That does not conflict with
	// a TCP server, and the lock is released when the process exits.
	locks []net.PacketConn
}

// Reserve reserves n consecutive ports that are neither in use nor already reserved.
func Reserve(n int) (*Range, error) {
	var err error
	for range tries {
		r := &Range{First: firstPort + rand.IntN(lastPort-firstPort-n)}
		err = r.lock(n)
		if err == nil {
			return r, nil
		}
		r.Close()
	}
	return nil, fmt.Errorf("found no %d consecutive free ports in %d attempts: %w", n, tries, err)
}

func (r *Range) lock(n int) error {
	for port := r.First; port < r.First+n; port++ {
		lock, err := net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			return err
		}
		r.locks = append(r.locks, lock)
		l, err := net.Listen("tcp", ":"+strconv.Itoa(port)) //nolint:gosec // only probes the port; servers may need it on all addresses
		if err != nil {
			return err
		}
		_ = l.Close()
	}
	return nil
}

// Close releases the ports.
func (r *Range) Close() {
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
