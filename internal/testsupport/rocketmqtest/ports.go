package rocketmqtest

import (
	"net"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// Each server reserves portsEach consecutive ports, and listenPort is the index of its main port
// among them. A broker also uses the main port minus 2 (fast port) and the main port plus 1 (HA
// port).
const (
	portsEach  = 4
	listenPort = 2
)

// ports are the ports of one server.
type ports struct{ *porttest.Range }

func reservePorts() (ports, error) {
	reserved, err := porttest.Reserve(portsEach)
	return ports{reserved}, err
}

func (p ports) listen() int { return p.First + listenPort }

func (p ports) addr(host string) string { return net.JoinHostPort(host, strconv.Itoa(p.listen())) }
