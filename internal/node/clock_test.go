package node_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var (
	unsetClock = time.Unix(5, 0)
	rightClock = time.Date(2026, 5, 1, 12, 0, 0, 437e6, time.UTC)
)

func (s *simulated) expectTime(what string, got time.Time, fromNow time.Duration) {
	s.t.Helper()
	if want := s.wall().Add(fromNow); got.Sub(want).Abs() > time.Millisecond {
		s.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func forAnHour(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, 3600 }

func TestTimesFollowTheSystemClock(t *testing.T) {
	for name, boot := range map[string]time.Time{"forward": unsetClock, "back": rightClock.AddDate(2, 0, 0)} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s := simulateAt(t, boot, "delayedPublish=true")
			a, meter, pump := s.admin(), s.Connect("meter"), s.Connect("pump", forAnHour)
			pump.Subscribe("cmd", 1)
			pump.Disconnect()
			meter.Publish("cmd", "old", 1)
			_, err := a.Ban(t.Context(), admin.NewBan{Kind: "client", Value: "rogue", Duration: 2 * time.Minute})
			testutil.Must(t, err)
			time.Sleep(time.Minute)
			s.setClock(rightClock)
			meter.Publish("cmd", "new", 1)

			s.expectTime("startup", overviewOf(a).Started, -time.Minute)
			s.expectTime("end of the ban", *a.FindBan("rogue", "", netip.Addr{}).Expires, time.Minute)
			c, err := a.Cluster().Client(t.Context(), "meter")
			testutil.Must(t, err)
			s.expectTime("connect", c.Connection.Since, -time.Minute)
			c, err = a.Cluster().Client(t.Context(), "pump")
			testutil.Must(t, err)
			s.expectTime("creation", c.Session.Created, -time.Minute)
			s.expectTime("subscription", c.Filters[0].Since, -time.Minute)
			s.expectTime("expiry", *c.Session.Expires, 59*time.Minute)

			from := rightClock.Format(time.RFC3339Nano)
			done, err := a.Rewind(t.Context(), &admin.Rewind{Kind: "session", Name: "pump", To: from})
			testutil.Must(t, err)
			s.expectTime("rewind", done.Time, 0)
			meter.Subscribe("cmd", 1, func(p *mqtt.Subscribe) {
				p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte(from)}}
			})
			meter.ReceiveMessage("cmd", "new", 1)

			meter.Publish(fmt.Sprintf("$delayed/%d/cmd", rightClock.Unix()+10), "due", 1)
			page, err := a.Delayed(admin.DelayedSelector{}, "", 1)
			testutil.Must(t, err)
			s.expectTime("due time", page.Messages[0].Due, time.Unix(rightClock.Unix()+10, 0).Sub(s.wall()))
			meter.ReceiveMessage("cmd", "due", 1)
			time.Sleep(time.Minute)
			s.Connect("rogue")
		})
	}
}

func TestImportWithAnUnsetClock(t *testing.T) {
	for name, clocks := range map[string][2]time.Time{"source": {unsetClock, rightClock}, "target": {rightClock, unsetClock}} {
		testutil.Simulate(t, name, func(t *testing.T) {
			source, file := simulateAt(t, clocks[0], "delayedPublish=true"), new(bytes.Buffer)
			pump := source.Connect("pump", forAnHour)
			pump.Subscribe("cmd", 1)
			pump.Publish("$delayed/70/cmd", "due", 1)
			pump.Disconnect()
			time.Sleep(time.Minute)
			testutil.Must(t, source.admin().Export(t.Context(), file))
			target := simulateAt(t, clocks[1], "delayedPublish=true")
			_, err := target.admin().Import(t.Context(), file, transfer.ImportOptions{})
			testutil.Must(t, err)
			target.setClock(rightClock)
			page, err := target.admin().Delayed(admin.DelayedSelector{}, "", 1)
			testutil.Must(t, err)
			if age := target.wall().Sub(*page.Messages[0].Message.Time); (age - time.Minute).Abs() > time.Second {
				t.Errorf("the message is %v old, want a minute", age)
			}
			target.Connect("pump", mqtttest.Persistent).ReceiveMessage("cmd", "due", 1)
		})
	}
}
