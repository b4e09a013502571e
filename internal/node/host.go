package node

import (
	"context"
	"net"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Host replaces the machine's network and disk, so that a test can run a whole node on the fake
// clock of testing/synctest. That clock stands still while any goroutine waits for a real socket.
// A nil field selects the operating system.
type Host struct {
	// Listen opens the TCP ports. If it is set, the node has no event loops and no API socket.
	Listen func(addr string) (net.Listener, error)
	// Dial connects to RocketMQ, to the authorization server and to the remote brokers of bridges.
	Dial dialFunc
	// Disk holds the embedded store. The other files in dataDir stay on the real disk.
	Disk vfs.FS
	// Wall is the system clock as the store sees it.
	Wall func() time.Time
	// MaxEvents, if not 0, lowers the number of events of each kind that the console keeps, so that
	// a small fleet reaches that limit.
	MaxEvents int
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Store lets a test see what the API hides, such as the sessions that only hold a will.
func (n *Node) Store() store.Store { return n.store }
