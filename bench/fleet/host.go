package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Host is a child process that embeds a broker and connects devices to it through Broker.Dial,
// because the open file limit does not allow a socket for each. The benchmark calls its methods
// through net/rpc, one at a time. The clients whose latency is measured stay in the parent process.
type Host struct {
	broker  *rocketmqtt.Broker
	console string
	devices []pipeDevice
	profile cpuProfile
	// how many devices have acknowledged the broadcast
	received atomic.Int64
}

// None is the argument or result of a call that has none.
type None struct{}

// serveIfHost turns this process into a Host if it was started like "rocketmqtt serve".
func serveIfHost() {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		fmt.Fprintln(os.Stderr, "host:", serveHost(os.Args[2:]))
		os.Exit(1)
	}
}

func controlSocket(dataDir string) string { return filepath.Join(filepath.Dir(dataDir), "control") }

// serveHost returns only if it fails. A signal ends the process.
func serveHost(args []string) error {
	o := rocketmqtt.Options{Set: map[string]string{}}
	o.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	flags := flag.NewFlagSet("serve", flag.ExitOnError)
	flags.StringVar(&o.Dir, "data-dir", "", "the data directory")
	flags.Func("set", "a key and its value", func(setting string) error {
		key, value, _ := strings.Cut(setting, "=")
		o.Set[key] = value
		return nil
	})
	port, err := peer.FreePort()
	if err := errors.Join(err, flags.Parse(args)); err != nil {
		return err
	}
	o.Set["consolePort"] = fmt.Sprint(port)

	// The parent connects as soon as the MQTT port is open.
	_ = os.Remove(controlSocket(o.Dir)) // only a restart finds one
	control, err := net.Listen("unix", controlSocket(o.Dir))
	if err != nil {
		return err
	}
	h := &Host{console: fmt.Sprint("http://127.0.0.1:", port)}
	h.broker, err = rocketmqtt.Start(context.Background(), o)
	if err != nil {
		return err
	}
	if err := rpc.Register(h); err != nil {
		return err
	}
	rpc.Accept(control)
	return errors.New("the control socket has failed")
}

// Console returns the URL of the broker's console.
func (h *Host) Console(_ None, url *string) error {
	*url = h.console
	return nil
}

// Memory collects the garbage, and returns the bytes of heap and stacks that remain in use.
func (h *Host) Memory(_ None, inUse *int64) error {
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	*inUse = int64(m.HeapInuse + m.StackInuse)
	return nil
}

// StartProfile begins to measure the devices' CPU time. It keeps the profile if file is not empty.
func (h *Host) StartProfile(file string, _ *None) error { return h.profile.start(file) }

// StopProfile returns the devices' CPU time since StartProfile.
func (h *Host) StopProfile(_ None, devices *time.Duration) (err error) {
	*devices, err = h.profile.stop()
	return err
}

// Shutdown stops the broker as SIGTERM would, and returns the text of its error, if any.
func (h *Host) Shutdown(_ None, failure *string) error {
	if err := h.broker.Close(); err != nil {
		*failure = err.Error()
	}
	return nil
}

// Fleet describes the devices that connect to a Host.
type Fleet struct {
	Size    int
	Prefix  string // of the first-level topics
	Resumes bool   // the broker must report an existing session
}

// Connects sums up a number of CONNECTs.
type Connects struct {
	Refused int           // includes devices that were disconnected before they were online
	Slowest time.Duration // until a CONNECT was accepted or refused
}

func (c *Connects) add(took time.Duration, accepted bool) {
	c.Slowest = max(c.Slowest, took)
	if !accepted {
		c.Refused++
	}
}

// Connect brings those devices of a fleet online that have not connected yet, activeDevices at a
// time. A device that is refused tries again.
func (h *Host) Connect(f Fleet, result *Connects) error {
	pprof.SetGoroutineLabels(deviceLabel)
	first := len(h.devices)
	h.devices = append(h.devices, make([]pipeDevice, f.Size-first)...)
	l := new(lab)
	l.ctx, l.fail = context.WithCancelCause(context.Background())
	defer l.fail(nil)

	var mu sync.Mutex
	l.each(f.Size-first, activeDevices, func(i int) {
		i += first
		d := &h.devices[i]
		for deadline := time.Now().Add(timeout); l.check(d.dial(h.broker)); l.pause(retryDelay) {
			began := time.Now()
			err := d.connect(&f, i)
			took := time.Since(began)
			if err == nil {
				err = d.announce(&f, i)
			}
			mu.Lock()
			result.add(took, err == nil)
			mu.Unlock()
			if err == nil {
				return
			}

			_ = d.conn.Close() // closing a pipe cannot fail
			if time.Now().After(deadline) || errors.Is(err, errNoSession) {
				l.fail(fmt.Errorf("connect %s: %w", deviceID(i), err))
			}
		}
	})
	return context.Cause(l.ctx)
}

// ExpectBroadcast has each device wait for one message, and acknowledge it.
func (h *Host) ExpectBroadcast(None, *None) error {
	pprof.SetGoroutineLabels(deviceLabel)
	var started sync.WaitGroup
	started.Add(len(h.devices))
	for i := range h.devices {
		go func() {
			started.Done()
			if p, err := h.devices[i].receive(); err == nil && p.Kind == minimqtt.PUBLISH {
				h.received.Add(1)
			}
		}()
	}
	started.Wait()
	return nil
}

// Received returns how many devices have acknowledged the broadcast.
func (h *Host) Received(_ None, n *int) error {
	*n = int(h.received.Load())
	return nil
}

// BreakLinks closes the connections of all devices without DISCONNECT.
func (h *Host) BreakLinks(None, *None) error {
	pprof.SetGoroutineLabels(deviceLabel)
	for _, d := range h.devices {
		_ = d.conn.Close() // closing a pipe cannot fail
	}
	return nil
}

// pipeDevice is a device in a Host. It has no goroutine while it expects no packet, so that the
// garbage collector does not charge the broker for scanning one stack per device.
type pipeDevice struct {
	conn net.Conn
	in   *bufio.Reader
}

const (
	devicePacketSize = 64 // what a device keeps of a packet
	willPrefix       = "offline "
)

func (f *Fleet) statusTopic(i int) string { return f.Prefix + "status/" + deviceID(i) }

func (f *Fleet) broadcastTopic() string { return f.Prefix + "ota/all" }

func (d *pipeDevice) dial(b *rocketmqtt.Broker) (err error) {
	// The goroutines that Dial starts would inherit the label.
	pprof.SetGoroutineLabels(context.Background())
	d.conn, err = b.Dial()
	pprof.SetGoroutineLabels(deviceLabel)
	d.in = bufio.NewReaderSize(d.conn, devicePacketSize)
	return err
}

func (d *pipeDevice) connect(f *Fleet, i int) error {
	connect := minimqtt.AppendConnectWithWill(nil, deviceID(i), false, f.statusTopic(i), fmt.Sprint(willPrefix, i))
	p, err := d.exchange(connect, minimqtt.CONNACK)
	if err == nil && f.Resumes && !p.Session {
		return errNoSession
	}
	return err
}

// announce subscribes, and publishes the device's presence.
func (d *pipeDevice) announce(f *Fleet, i int) error {
	_, err := d.exchange(minimqtt.AppendSubscribe(nil, 1, 1, f.Prefix+"cmd/"+deviceID(i), f.broadcastTopic()), minimqtt.SUBACK)
	if err == nil {
		online := minimqtt.AppendPublishWithFlags(nil, minimqtt.QoS1|minimqtt.Retain, 2, []byte(f.statusTopic(i)), []byte("online"))
		_, err = d.exchange(online, minimqtt.PUBACK)
	}
	return err
}

func (d *pipeDevice) exchange(request []byte, want byte) (p minimqtt.Packet, err error) {
	if _, err := d.conn.Write(request); err != nil {
		return p, err
	}
	for { // a resumed session may get the broadcast again
		p, err = d.receive()
		if err != nil {
			return p, err
		}
		if p.Kind != minimqtt.PUBLISH {
			return p, checkResponse(&p, want)
		}
	}
}

// receive reads a packet, and acknowledges it if it is a message.
func (d *pipeDevice) receive() (p minimqtt.Packet, err error) {
	err = readPacket(d.in, &p, make([]byte, 0, devicePacketSize))
	if err == nil && p.Kind == minimqtt.PUBLISH {
		_, err = d.conn.Write(minimqtt.AppendAck(nil, minimqtt.PUBACK, p.ID))
	}
	return p, err
}
