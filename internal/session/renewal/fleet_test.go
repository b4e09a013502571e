//go:build long && unix

package renewal

import (
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// BenchmarkFleet measures rounds on a real RocketMQ. Every tenth session has ten commands of 200
// bytes. Run it with -benchtime 1x.
func BenchmarkFleet(b *testing.B) {
	for _, sessions := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(sessions), func(b *testing.B) {
			r := newFleet(b, sessions)
			const retention = 72 * time.Hour
			for _, c := range []struct {
				name    string
				later   time.Duration
				renewed int64
			}{{"young", 0, 0}, {"old", retention / 2, int64(sessions)}} {
				ro := r.newRound(retention, time.Now().Add(c.later))
				began, cpu := time.Now(), cpuTime(b)
				isComplete := ro.examineAll(b.Context()) && len(ro.found) == 0
				if !isComplete || ro.sessions.Load() != c.renewed || ro.messages.Load() != c.renewed {
					b.Fatalf("renewed %d sessions with %d messages, and not %d others",
						ro.sessions.Load(), ro.messages.Load(), len(ro.found))
				}
				b.ReportMetric(time.Since(began).Seconds(), c.name+"-s")
				b.ReportMetric((cpuTime(b) - cpu).Seconds(), c.name+"-cpu-s")
			}
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	testutil.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func newFleet(b *testing.B, sessions int) *Renewer {
	c, log := rocketmqtest.Start(b, rocketmqtest.Options{}), slog.New(slog.DiscardHandler)
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(b, err)
	b.Cleanup(client.Close)
	st, err := rocketmq.Open(rocketmq.Options{
		Client: client, Dir: b.TempDir(), Logger: log, DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"cmd"},
	})
	testutil.Must(b, err)
	m, err := session.New(session.Options{Store: st, Router: router.New(), Log: log, NoAuth: true})
	testutil.Must(b, err)
	b.Cleanup(func() {
		testutil.Must(b, m.Close(b.Context()))
		testutil.Must(b, st.Close())
	})

	var failure sync.Once
	forEach(sessions, 64, func(i int) {
		if err := storeDevice(st, i); err != nil {
			failure.Do(func() { b.Error(err) })
		}
	})
	return New(Options{Store: st, SessionLog: st.SessionLog(), Sessions: m, Limits: DefaultLimits(), Log: log})
}

// storeDevice writes what a device leaves that subscribes and disconnects, and then its commands.
func storeDevice(st store.Store, i int) error {
	const expiry = 30 * 24 * 3600
	id := fmt.Sprint("charger-", i)
	start, err := st.Watch("cmd/" + id + "/#")
	if err == nil {
		_, err = st.Connect(&store.Change{Kind: store.Connect, Client: id, Expiry: expiry})
	}
	if err != nil {
		return err
	}

	var writes store.WriteGroup
	now := time.Now().UnixMilli()
	sub := store.Subscription{Filter: "cmd/" + id + "/#", QoS: 1, Start: start, Since: now}
	st.Change(&store.Change{Kind: store.Subscribe, Client: id, Subscription: sub}, writes.Add(), 0)
	st.Change(&store.Change{Kind: store.Detach, Client: id, Expiry: expiry, ExpiresAt: now + 1000*expiry, Cursor: start}, writes.Add(), 0)
	if i%10 == 9 {
		for range 10 {
			st.Append(&store.Message{Topic: "cmd/" + id + "/set", Payload: make([]byte, 200), QoS: 1}, writes.Add(), 0)
		}
	}
	return writes.Wait()
}
