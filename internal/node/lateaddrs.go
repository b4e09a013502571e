package node

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// At boot, the broker may start before Wi-Fi, DHCP or DNS. A port whose address does not exist yet
// must not keep the other ports from serving, so it is opened in the background.

const addressRetry = time.Second

// lateAddrs tracks the ports that are waiting for an address.
type lateAddrs struct {
	ports   []*latePort
	serves  atomic.Bool // at least one listener for clients is open
	stop    context.CancelFunc
	running sync.WaitGroup
}

type latePort struct {
	*listen.Port
	key     string
	clients bool // it is a listener for MQTT clients
	waiting bool
}

// bind opens a port on its hosts, and returns its first address. The address is nil if the port has
// to wait for all of them. key is the configuration key of the port.
func (n *Node) bind(ctx context.Context, key string, clients bool, port *listen.Port) (net.Addr, error) {
	p := &latePort{Port: port, key: key, clients: clients}
	err := p.Open(ctx)
	if err != nil && (!n.control.AwaitAddresses || !errors.Is(err, listen.ErrAbsent) || ctx.Err() != nil) {
		return p.Addr(), err
	}
	n.noteAddresses(p, err)
	if p.waiting || p.FollowsInterface() {
		n.late.ports = append(n.late.ports, p)
	}
	return p.Addr(), nil
}

// noteAddresses reports the result of an attempt to open a port.
func (n *Node) noteAddresses(p *latePort, err error) {
	if p.clients && p.Addr() != nil {
		n.late.serves.Store(true)
	}
	n.problems.Observe(err, p.key, health.AddressUnavailable.New(p.key+" is not open"), "key", p.key)
	p.waiting = err != nil
}

// awaitAddresses keeps opening the waiting ports until lateAddrs.close is called. Each port has a
// goroutine, because resolving a name can take long.
func (n *Node) awaitAddresses(ctx context.Context) {
	ctx, n.late.stop = context.WithCancel(ctx)
	for _, p := range n.late.ports {
		n.late.running.Go(func() {
			for p.waiting || p.FollowsInterface() {
				if !syncutil.Sleep(ctx, addressRetry) {
					return
				}
				err := p.Open(ctx)
				if ctx.Err() == nil {
					n.noteAddresses(p, err)
				}
			}
		})
	}
}

func (l *lateAddrs) close() {
	if l.stop != nil {
		l.stop()
	}
	l.running.Wait()
}

// ready returns an error while no client can connect for lack of an address.
func (l *lateAddrs) ready() error {
	if l.serves.Load() {
		return nil
	}
	return errors.New("every listener is waiting for its address")
}
