package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configures a Server. Handler is required. For every other field, the zero value selects
// the default shown in brackets.
type Options struct {
	Handler Handler
	Log     *slog.Logger // [slog.Default()]

	// MaxConn limits the number of concurrent connections [100,000]. The open file limit also
	// applies, except to connections from Dial. Up to MaxRefusing [64] additional connections at a
	// time are kept open until their CONNECT; see busyClient. Any others are closed immediately.
	MaxConn     int
	MaxRefusing int
	// ReservedFiles is the number of file descriptors that the rest of the process may open [0].
	ReservedFiles int

	// ConnectTimeout limits the time from accepting a socket to accepting its CONNECT, including
	// handshakes [10 s].
	ConnectTimeout time.Duration
	// ExplainWait, if not nil, may replace the reason for closing a connection whose CONNECT has
	// waited for its turn for too long.
	ExplainWait func(*mqtt.Error) *mqtt.Error
	// PacketTimeout closes a connection that sends nothing for this long in the middle of a packet
	// [1 min].
	PacketTimeout time.Duration
	// WriteTimeout closes a connection whose queued output makes no progress for this long [30 s].
	WriteTimeout time.Duration
	// CloseTimeout limits the time for writing the queued output after Close [2 s].
	CloseTimeout time.Duration
	// Linger is how long a client has, after that output is written, to read the last packets and
	// close its socket [1 s]. It starts again while the client keeps sending; see prolongLinger.
	Linger time.Duration
	// Shares omits Linger while connections or memory are nearly used up. It may be nil.
	Shares *fair.Switch
	// FlushTimeout limits the time that Shutdown spends flushing all connections [5 s].
	FlushTimeout time.Duration
	// WebSocketPing is how long both sides may be silent on a WebSocket that may have come through
	// a proxy, before it sends a ping frame [no pings].
	WebSocketPing time.Duration

	// HighWater is the number of queued bytes above which Conn.Full returns true [256 KiB], and
	// LowWater is the number at which Client.Drained is called [64 KiB]. Some packets, such as
	// acknowledgements, are queued even when the connection is full, and HardCap limits their total
	// size [1 MiB]. When they exceed 1/16 of HardCap, the server stops reading from the client, and
	// when they exceed HardCap, it closes the connection.
	HighWater int
	LowWater  int
	HardCap   int
	// MaxQueued limits the bytes queued for all clients combined [256 MiB]. Above it, Full returns
	// true for every connection that has more than 4 KiB queued.
	MaxQueued int64
	// MaxPartial limits the total memory for packets that are incomplete or are being handled [256
	// MiB]. Above it, packets wait for their turn, for at most PacketTimeout. One packet at a time
	// may be as large as MaxPacket [MaxPartial]. Larger ones are skipped, or rejected with 0x97.
	MaxPartial int64
	MaxPacket  int64
	// MaxReadAhead limits the input that is buffered for all throttled clients combined [64 MiB].
	MaxReadAhead int64
	// MaxUnsent limits the bytes that wait in the kernel for one TCP connection, not counting those
	// in flight [the system's limit].
	MaxUnsent int

	// Workers is the number of connections that do one kind of blocking work at a time [128]. It
	// rises up to MaxWorkers [32,768] while they make little progress; see admission.go.
	Workers    int
	MaxWorkers int
	// MaxHandshakes limits the handshakes of each listener [MaxWorkers].
	MaxHandshakes int
	// MaxQUIC limits the QUIC connections, which need far more memory than the others [MaxConn].
	MaxQUIC int

	// Memory makes the server read more slowly, and then refuse connections [never].
	Memory *memory.Pressure

	// Pulse suspends packet handling and writing after the process has been paused, until the node
	// has caught up [never suspends].
	Pulse *pulse.Pulse

	// DialListener is the listener name that the clients of Dial have ["tcp"].
	DialListener string

	// Batcher is notified when a turn of an event loop begins and ends [none].
	Batcher Batcher

	// Stopping is called as the second step of Shutdown, with the context passed to Shutdown. It
	// should notify the clients and close their connections [does nothing].
	Stopping func(ctx context.Context)

	// Refused is called for each connection that is refused before it has a Client, but not for
	// port probes. It must not block [does nothing].
	Refused func(peer netip.AddrPort, why *mqtt.Error)

	// NoLoops disables the event loops, as on systems other than Linux.
	NoLoops bool

	// tick is the scanner's interval [an eighth of the shortest timeout, from 10 ms to 250 ms].
	tick  time.Duration
	quiet time.Duration // idle time before Client.Quiet is called [5 s]
	stall time.Duration // silence in a packet that is tolerated while others wait [5 s]
	loops int           // number of event loops [cores.Loops, at most maxLoops]
}

// Batcher is a store that commits all the appends from one turn of an event loop in a single batch.
type Batcher interface {
	// BeginBatch announces that EndBatch will be called soon. Calls from different loops may
	// overlap.
	BeginBatch()
	// EndBatch may commit and deliver the batch itself. It notifies the caller of any wait for the
	// disk. Only one caller at a time may be made to wait.
	EndBatch(caller store.DiskWaiter)
}

type noBatcher struct{}

func (noBatcher) BeginBatch()               {}
func (noBatcher) EndBatch(store.DiskWaiter) {}

// Validate returns an error that names the first invalid option.
func (o *Options) Validate() error {
	if o.Handler == nil {
		return fmt.Errorf("server: Handler is not set")
	}
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"MaxConn", int64(o.MaxConn)},
		{"Courtesy", int64(o.MaxRefusing)},
		{"ConnectTimeout", int64(o.ConnectTimeout)},
		{"PacketTimeout", int64(o.PacketTimeout)},
		{"WriteTimeout", int64(o.WriteTimeout)},
		{"CloseTimeout", int64(o.CloseTimeout)},
		{"Linger", int64(o.Linger)},
		{"FlushTimeout", int64(o.FlushTimeout)},
		{"HighWater", int64(o.HighWater)},
		{"LowWater", int64(o.LowWater)},
		{"HardCap", int64(o.HardCap)},
		{"MaxQueued", o.MaxQueued},
		{"MaxPartial", o.MaxPartial},
	} {
		if v.value < 0 {
			return fmt.Errorf("server: %s is %d; it must not be negative", v.name, v.value)
		}
	}
	if d := o.withDefaults(); d.LowWater >= d.HighWater {
		return fmt.Errorf("server: LowWater is %d; it must be below HighWater, %d", d.LowWater, d.HighWater)
	}
	return nil
}

func (o *Options) withDefaults() Options {
	d := *o
	if d.Log == nil {
		d.Log = slog.Default()
	}
	orInt(&d.MaxConn, 100_000)
	orInt(&d.MaxQUIC, d.MaxConn)
	orInt(&d.MaxRefusing, 64)
	orInt(&d.ConnectTimeout, 10*time.Second)
	orInt(&d.PacketTimeout, time.Minute)
	orInt(&d.WriteTimeout, 30*time.Second)
	orInt(&d.CloseTimeout, 2*time.Second)
	orInt(&d.Linger, time.Second)
	orInt(&d.FlushTimeout, 5*time.Second)
	orInt(&d.HighWater, 256<<10)
	orInt(&d.LowWater, d.HighWater/4)
	orInt(&d.HardCap, 1<<20)
	orInt(&d.MaxQueued, 256<<20)
	orInt(&d.MaxPartial, 256<<20)
	orInt(&d.MaxPacket, d.MaxPartial)
	orInt(&d.MaxReadAhead, 64<<20)
	orInt(&d.Workers, 128)
	orInt(&d.MaxWorkers, 1<<15)
	orInt(&d.MaxHandshakes, d.MaxWorkers)
	if d.Stopping == nil {
		d.Stopping = func(context.Context) {}
	}
	shortest := min(d.ConnectTimeout, d.PacketTimeout, d.WriteTimeout, d.CloseTimeout)
	orInt(&d.tick, min(max(shortest/8, 10*time.Millisecond), syncutil.BaseInterval))
	orInt(&d.quiet, 5*time.Second)
	orInt(&d.stall, 5*time.Second)
	orInt(&d.loops, min(cores.Loops(), maxLoops))
	if d.Batcher == nil {
		d.Batcher = noBatcher{}
	}
	return d
}

func orInt[T ~int | ~int64](v *T, def T) {
	if *v == 0 {
		*v = def
	}
}
