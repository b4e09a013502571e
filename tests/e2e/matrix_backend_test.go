//go:build linux && long

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	commandTopic = "commands/all/now"
	roundTime    = time.Second
)

// backEnd is the apps' counterpart. In each round, it publishes a command to all apps, and has each
// app publish a reading. It reconnects at once, whatever has ended its connection.
type backEnd struct {
	addr     string
	qos      byte
	inbox    mqtttest.Inbox
	conn     atomic.Pointer[mqtttest.Async] // the latest connection, which may have ended
	round    atomic.Int64
	accepted sync.Map // the rounds whose commands the broker has acknowledged
}

func commandOf(round int64) string { return fmt.Sprint("command-", round) }

func readingOf(a *app, round int64) string { return fmt.Sprint(a.name(), "-reading-", round) }

func loginAs(user string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
	}
}

func startBackEnd(t *testing.T, addr string, qos byte) *backEnd {
	b := &backEnd{addr: addr, qos: qos}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		testutil.Poll(t.Context(), func() bool {
			b.serveConnection(t.Context())
			return t.Context().Err() != nil
		})
	})
	testutil.Eventually(t, "the back end connects", func() bool { return b.conn.Load() != nil })
	return b
}

// serveConnection connects, and returns when the connection or the test has ended.
func (b *backEnd) serveConnection(ctx context.Context) {
	options := []mqtttest.Option{loginAs("backend")}
	if b.qos == 2 { // only a persistent session sees every duplicate
		options = append(options, mqtttest.Persistent)
	}
	conn, err := mqtttest.OpenAsync(b.addr, "backend", &b.inbox, options...)
	if err != nil {
		return
	}
	defer conn.Close()
	if conn.Subscribe(2, "readings/#") != nil {
		return
	}
	b.conn.Store(conn)
	select {
	case <-conn.Ended:
	case <-ctx.Done():
	}
}

func (b *backEnd) startRounds(t *testing.T, apps []*app) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ticks := time.Tick(roundTime); t.Context().Err() == nil; <-ticks {
			round := b.round.Add(1)
			for _, a := range apps {
				a.publish("readings/"+a.name(), b.qos, readingOf(a, round))
			}
			running.Go(func() {
				if b.conn.Load().Publish(commandTopic, commandOf(round), b.qos) == nil {
					b.accepted.Store(round, true)
				}
			})
		}
	})
}

// awaitGap waits until the middle of the next round, when its messages have normally arrived, and
// returns the number of the round after that. Some libraries mishandle a message that is in flight
// when their connection ends. That would hit one broker or the other by chance.
func (b *backEnd) awaitGap(t *testing.T) (nextRound int64) {
	current := b.round.Load()
	testutil.Eventually(t, "the next round", func() bool { return b.round.Load() > current })
	hold(roundTime / 2)
	return b.round.Load() + 1
}

// publishBulk publishes each payload to its own topic below bulk, and waits until all are stored.
func (b *backEnd) publishBulk(t *testing.T, payloads []string, retain bool) {
	const window = 10 // below mosquitto's Receive Maximum
	for batch := range slices.Chunk(payloads, window) {
		var results []<-chan mqtttest.Result
		for _, payload := range batch {
			p := &mqtt.Publish{QoS: 1, Retain: retain, Topic: []byte("bulk/" + payload), Payload: []byte(payload)}
			results = append(results, b.conn.Load().Send(p))
		}
		for _, result := range results {
			testutil.Must(t, mqtttest.Wait(result, "publish in bulk"))
		}
	}
}

// readStatus returns what a dashboard would show if it were opened now, by topic. It returns early
// once it has the expected number of topics.
func (b *backEnd) readStatus(expected int) map[string]string {
	var inbox mqtttest.Inbox
	conn, err := mqtttest.OpenAsync(b.addr, "dashboard", &inbox, loginAs("backend"))
	if err != nil {
		return nil
	}
	defer conn.Disconnect()
	if conn.Subscribe(1, "status/#") != nil {
		return nil
	}
	testutil.Within(roundTime, func() bool { return len(inbox.Latest()) == expected })
	return inbox.Latest()
}
