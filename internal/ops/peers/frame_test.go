package peers

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/snappy"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
)

// Samples of format 6, from instance 7 to instance 8.
const (
	sampleAnnouncement = `{"node":2,"clock":1000000000,"status":{"name":"mqtt-1"},"unknown":1}`
	sampleRequest      = `{"deadlines":{"8":1000000000},"operation":"act","input":{"Size":2},"user":"admin","role":"operator","via":"mqtt-1"}`
	sampleAnswer       = `{"output":"xx"}`
)

func sampleFrame(k byte, text string) []byte {
	return append([]byte{0: k, 8: 7, 16: 8, 24: 1}, snappy.Encode(nil, []byte(text))...)
}

func TestFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &peerstest.Network{}
		n := newNode(network, 3)
		n.instance = 8
		defer n.stop()

		for k, text := range map[byte]string{1: sampleAnnouncement, 2: sampleRequest, 99: "a later kind"} {
			if !n.receive(sampleFrame(k, text)) {
				t.Errorf("%s is taken as malformed", text)
			}
		}
		if n.receive([]byte{1}) || n.receive(sampleFrame(1, sampleAnnouncement+strings.Repeat(" ", kindAnnouncement.maxBytes()))) {
			t.Error("a short or oversized frame is taken as well formed")
		}
		synctest.Wait()

		if heard := n.announcements(); len(heard) != 1 || heard[0].Node != 2 || string(heard[0].Status) != `{"name":"mqtt-1"}` {
			t.Errorf("heard %+v", heard)
		}
		answer := network.Frames()[0]
		if !slices.Equal(answer[:25], []byte{0: 3, 8: 8, 16: 7, 24: 1}) || peerstest.Text(answer) != sampleAnswer {
			t.Errorf("the answer is %q", answer)
		}
	})
}

// Whatever a frame holds, an action runs only for an operator.
func FuzzReceive(f *testing.F) {
	f.Add(byte(1), sampleAnnouncement)
	f.Add(byte(2), sampleRequest)
	f.Add(byte(3), sampleAnswer)
	f.Fuzz(func(t *testing.T, k byte, text string) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(&peerstest.Network{}, 3)
			n.instance = 8
			n.opts.Operations = map[string]Operation{"act": {operator.Manage, func(ctx context.Context, _ json.RawMessage) (any, error) {
				if who := operator.CallerOf(ctx); who.Role != operator.Operator {
					t.Errorf("an action ran for %+v", who)
				}
				return true, nil
			}}}
			defer n.stop()

			n.receive(sampleFrame(k, text))
			n.receive([]byte(text))
			synctest.Wait()
		})
	})
}
