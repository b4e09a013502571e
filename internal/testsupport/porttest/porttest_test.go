package porttest

import (
	"net"
	"strconv"
	"testing"
)

func TestPortIsNotReservedTwice(t *testing.T) {
	r, err := Reserve(4)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for port := r.First; port < r.First+4; port++ {
		other := &Range{First: port}
		if other.lock(1) == nil {
			t.Errorf("port %d was reserved twice", port)
		}
		other.Close()
	}
}

func TestServerListensOnItsReservedPort(t *testing.T) {
	l, err := net.Listen("tcp", Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}

func TestPortInUseIsNotReserved(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	r := new(Range)
	r.First, _ = strconv.Atoi(port)
	defer r.Close()
	if r.lock(1) == nil {
		t.Errorf("port %s was reserved although a server is listening on it", port)
	}
}
