package tools

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
)

const packetLimit = 2000

// limitedBroker is a node on the fake clock that accepts packets of up to packetLimit bytes.
type limitedBroker struct {
	t    *testing.T
	port string
}

func startLimitedBroker(t *testing.T) *limitedBroker {
	b := &limitedBroker{t: t}
	cfg := nodetest.Config(t, "", fmt.Sprint("maxPacketSizeInByte=", packetLimit))
	n := nodetest.Start(t, cfg, nodetest.Options{})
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
		b, large := startLimitedBroker(t), strings.Repeat("x", packetLimit)
		for _, terms := range []string{"-V 31 -q 1", "-V 311 -q 1", "-V 311 -q 2", "-V 5 -q 0", "-V 5 -q 1", "-V 5 -q 2"} {
			for _, input := range [][2]string{
				{"-s", large},
				{"-s --repeat 50", large},
				{"-l", "first\n" + large + "\nlast\n"},
				{"-l", strings.Repeat(large+"\n", 50)},
			} {
				for _, mosquitto := range []bool{false, true} {
					isMQTT3, text := !strings.HasPrefix(terms, "-V 5"), "the message of 2000 bytes is too large for the broker"
					switch {
					case isMQTT3 && mosquitto && input[0] == "-l":
						continue // like mosquitto_pub, it reconnects and resends the line
					case isMQTT3 && mosquitto:
						text = textLost
					case isMQTT3:
						text = "too large"
					}
					status, stderr := b.pub(mosquitto, terms+" "+input[0], input[1])
					reported := strings.Contains(stderr, text)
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
		b := startLimitedBroker(t)
		for size, want := range map[int]int{packetLimit - overhead: exitOK, packetLimit - overhead + 1: exitFailed} {
			if status, stderr := b.pub(false, "-q 1 -s", strings.Repeat("x", size)); status != want {
				t.Errorf("%d bytes: status %d, %q", size, status, stderr)
			}
		}
	})
}
