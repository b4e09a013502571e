package rocketmqtest

import (
	"net"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// Where in its four ports a server listens: a broker also uses listenPort-2 (fast) and listenPort+1 (HA).
const (
	portsEach  = 4
	listenPort = 2
)

// ports are the ports of one server.
type ports struct{ *porttest.Row }

func takePorts() (ports, error) {
	row, err := porttest.Reserve(portsEach)
	return ports{row}, err
}

func (p ports) listen() int { return p.First + listenPort }

func (p ports) addr(host string) string { return net.JoinHostPort(host, strconv.Itoa(p.listen())) }
