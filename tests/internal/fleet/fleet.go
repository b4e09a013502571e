// Package fleet simulates devices that have will messages. When its connection ends, a device
// either reconnects or dies. The fleet checks that the wills of the dead devices, and no others,
// are published.
package fleet

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	retryInterval = 50 * time.Millisecond
	// how long to watch for unexpected wills after the last expected one
	quietTime  = 3 * time.Second
	maxDialing = 100 // maximum number of devices connecting at the same time
)

// Fleet is a set of simulated devices. Every tenth device dies when its connection ends, and the
// others reconnect. Size is the number of devices, and Name is the prefix of their client IDs and
// topics.
type Fleet struct {
	Name      string
	Size      int
	Home      string   // the address that the devices connect to first
	Fallbacks []string // the addresses that the devices try in turn when reconnecting

	t       testing.TB
	dialing chan struct{}
	settled sync.WaitGroup // done when every device has reconnected or died
	wills   mqtttest.Inbox // the payload of a will is the client ID
}

// Start connects the devices, and returns when all are connected.
func (f *Fleet) Start(t testing.TB) {
	t.Helper()
	f.t, f.dialing = t, make(chan struct{}, maxDialing)
	var connected sync.WaitGroup
	for i := range f.Size {
		connected.Add(1)
		f.settled.Go(func() {
			conn := f.connect(i, []string{f.Home})
			connected.Done()
			if conn == nil {
				return
			}
			drain(conn)
			if dies(i) {
				return
			}
			conn = f.connect(i, f.Fallbacks)
			if conn != nil {
				go drain(conn)
			}
		})
	}
	connected.Wait()
}

func dies(i int) bool { return i%10 == 0 }

func (f *Fleet) id(i int) string { return fmt.Sprintf("%s-%04d", f.Name, i) }

// hello returns the CONNECT of a device. The fleet mixes MQTT versions, session types and QoS
// levels.
func (f *Fleet) hello(i int) *mqtt.Connect {
	p := mqtttest.Hello(f.id(i))
	p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(f.Name + "/" + f.id(i)), Payload: []byte(f.id(i)), QoS: byte(i / 10 % 3)}
	switch i / 10 % 4 {
	case 0:
		p.Version = mqtt.V311
	case 1:
		p.CleanStart, p.SessionExpiry = false, 3600
	case 2:
		p.SessionExpiry, p.Will.Delay = 3600, 1
	}
	return p
}

// connect tries the addresses in turn until one accepts the device. On timeout it fails the test
// and returns nil.
func (f *Fleet) connect(i int, addrs []string) *wire.Conn {
	deadline := time.Now().Add(testutil.Timeout)
	for n := i; ; n++ {
		f.dialing <- struct{}{}
		conn, _, err := mqtttest.Open(addrs[n%len(addrs)], f.hello(i))
		<-f.dialing
		if err == nil {
			f.t.Cleanup(func() { _ = conn.Close() })
			return conn
		}
		if time.Now().After(deadline) {
			f.t.Error(err)
			return nil
		}
		time.Sleep(retryInterval) // simulates a device's backoff
	}
}

// drain discards packets until the connection ends.
func drain(conn *wire.Conn) {
	for {
		if _, err := conn.Read(time.Hour); err != nil {
			_ = conn.Close()
			return
		}
	}
}

// Watch subscribes to all wills at addr, with a persistent session. Call it again after a restart
// of that broker.
func (f *Fleet) Watch(addr string) {
	f.t.Helper()
	watcher := mqtttest.ResumeAsync(f.t, addr, f.Name+"-watch", &f.wills)
	testutil.Must(f.t, watcher.Subscribe(1, f.Name+"/#"))
}

// CheckWills waits until the surviving devices have reconnected and the wills of the dead devices
// have arrived. It fails the test if a will arrives twice or belongs to a surviving device. The
// given time is used only to log how long recovery took.
func (f *Fleet) CheckWills(since time.Time) {
	f.t.Helper()
	f.settled.Wait()
	f.t.Logf("all surviving devices had reconnected after %v", time.Since(since).Round(time.Millisecond))
	testutil.Eventually(f.t, "the wills of the dead devices arrive", func() bool { return f.missing() == "" }, f.missing)
	f.t.Logf("the wills of the dead devices had arrived after %v", time.Since(since).Round(time.Millisecond))
	testutil.WaitUntil(time.Now().Add(quietTime))
	for i := range f.Size {
		want := 0
		if dies(i) {
			want = 1
		}
		if n := f.wills.Count(f.id(i)); n != want {
			f.t.Errorf("the will of %s arrived %d times, want %d", f.id(i), n, want)
		}
	}
}

// missing lists the dead devices whose wills have not arrived.
func (f *Fleet) missing() string {
	var list []string
	for i := range f.Size {
		if dies(i) && f.wills.Count(f.id(i)) == 0 {
			list = append(list, f.id(i))
		}
	}
	return strings.Join(list, " ")
}
