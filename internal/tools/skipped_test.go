package tools

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const packetLimit = 2000

// limitedBroker is a node on the fake clock that accepts packets of up to packetLimit bytes.
type limitedBroker struct {
	t       *testing.T
	port    string
	stalled atomic.Bool // the disk does not finish its syncs
}

func startLimitedBroker(t *testing.T, lenient bool) *limitedBroker {
	b := &limitedBroker{t: t}
	files := crashfs.WithoutCrashes()
	files.Limit(10 << 30)
	disk := errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		for op.Kind == errorfs.OpFileSyncData && b.stalled.Load() {
			time.Sleep(time.Second)
		}
		return nil
	}))
	cfg := nodetest.Config(t, "", fmt.Sprint("maxPacketSizeInByte=", packetLimit), fmt.Sprint("lenientMqtt=", lenient))
	n := nodetest.Start(t, cfg, nodetest.Options{Control: node.Control{Host: node.Host{Disk: disk}}})
	_, b.port, _ = net.SplitHostPort(n.Node().Addr().String())
	return b
}

// pub runs the command, and returns its exit status and its standard error.
func (b *limitedBroker) pub(mosquitto bool, args, stdin string) (int, string) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Minute)
	defer cancel()
	var stderr strings.Builder
	o := newOptions(pub, Env{Mosquitto: mosquitto, Stdin: strings.NewReader(stdin), Stderr: &stderr})
	o.dialTCP = memnet.Dialer(b.t)
	status := o.run(ctx, strings.Fields("-h 127.0.0.1 -t t -p "+b.port+" "+args), publish)
	if ctx.Err() != nil {
		b.t.Errorf("pub %s hangs", args)
	}
	return status, stderr.String()
}

func TestPubReportsOversizedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, large := startLimitedBroker(t, true), strings.Repeat("x", packetLimit)
		for _, terms := range []string{"-V 31 -q 1", "-V 311 -q 1", "-V 311 -q 2", "-V 5 -q 0", "-V 5 -q 1", "-V 5 -q 2"} {
			for _, input := range [][2]string{
				{"-s", large},
				{"-s --repeat 50", large},
				{"-l", "first\n" + large + "\nlast\n"},
				{"-l", strings.Repeat(large+"\n", 50)},
			} {
				for _, mosquitto := range []bool{false, true} {
					status, stderr := b.pub(mosquitto, terms+" "+input[0], input[1])
					reported := strings.Contains(stderr, "the message of 2000 bytes is too large for the broker")
					if want := !mosquitto || terms != "-V 5 -q 0"; reported != want || (status != exitOK) != want {
						t.Errorf("%s %s, mosquitto=%t: status %d, %q", terms, input[0], mosquitto, status, stderr)
					}
				}
			}
		}
	})
}

func TestPubSendsLargestMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const overhead = 9 // with the topic t, a packet ID and no properties
		b := startLimitedBroker(t, true)
		for size, want := range map[int]int{packetLimit - overhead: exitOK, packetLimit - overhead + 1: exitFailed} {
			if status, stderr := b.pub(false, "-q 1 -s", strings.Repeat("x", size)); status != want {
				t.Errorf("%d bytes: status %d, %q", size, status, stderr)
			}
		}
	})
}

func TestPubWaitsForStalledStore(t *testing.T) {
	for _, lenient := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("lenient=", lenient), func(t *testing.T) {
			b := startLimitedBroker(t, lenient)
			time.AfterFunc(time.Second/2, func() { b.stalled.Store(true) })
			time.AfterFunc(time.Minute, func() { b.stalled.Store(false) })
			if status, stderr := b.pub(false, "-V 311 -q 2 -s --repeat 3 --repeat-delay 1", strings.Repeat("x", 1500)); status != exitOK {
				t.Errorf("status %d, %q", status, stderr)
			}
		})
	}
}

func TestClientFinishesSkippedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := load(t, pub, "-V 311 -h 127.0.0.1 -p "+startLimitedBroker(t, true).port)
		o.dialTCP = memnet.Dialer(t)
		connector, err := o.connector()
		testutil.Must(t, err)
		results := map[bool]int{}
		c, err := connector.Dial(t.Context(), ClientOptions{
			Window: 2, Sent: func() {}, Finished: func(_ *mqtt.Publish, accepted bool) { results[accepted]++ },
		})
		testutil.Must(t, err)
		defer c.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		sent := 0
		testutil.Must(t, c.Publish(ctx, func() (*mqtt.Publish, time.Duration) {
			sent++
			if sent > 10 {
				return nil, 0
			}
			return &mqtt.Publish{Topic: []byte("t"), QoS: 1, Payload: make([]byte, sent%2*packetLimit)}, 0
		}))
		testutil.Must(t, c.Flush(ctx))
		if results[true] != 5 || results[false] != 5 {
			t.Errorf("accepted: %v", results)
		}
	})
}
