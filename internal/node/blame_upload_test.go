package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// cameraSite is a small machine whose devices exchange pictures.
type cameraSite struct{ *simulated }

const pictureBytes = 900_000

func startCameraSite(t *testing.T, isolate bool, memory string) *cameraSite {
	logins := writeLogins(t, "", "app", "garden", "cellar", "door", "modem", "display", "hall", "kitchen")
	return &cameraSite{simulate(t, "memoryLimit="+memory, fmt.Sprint("isolateUsers=", isolate), "passwordFile="+logins)}
}

// connect logs in as the user that the client ID begins with.
func (s *cameraSite) connect(id string) *mqtttest.Client {
	user, _, _ := strings.Cut(id, "-")
	return s.Connect(id, loginAs(user))
}

// upload sends two thirds of a picture at once, and then perSecond bytes each second.
func (s *cameraSite) upload(id string, perSecond int) *mqtttest.Client {
	c := s.connect(id)
	packet := c.Message("pictures/"+id, strings.Repeat("x", pictureBytes), 1).Append(nil, mqtt.V5)
	go func() {
		const first = pictureBytes / 3 * 2
		if _, err := c.Conn.Net().Write(packet[:first]); err != nil || perSecond == 0 {
			return
		}
		for piece := range slices.Chunk(packet[first:], perSecond) {
			time.Sleep(time.Second)
			if _, err := c.Conn.Net().Write(piece); err != nil {
				return
			}
		}
	}()
	testutil.Settle(s.t)
	return c
}

// expectPictureWithin uploads a picture over a fast link.
func (s *cameraSite) expectPictureWithin(limit time.Duration) {
	s.t.Helper()
	answer, err := s.upload("door", pictureBytes).Read(limit)
	if ack, ok := answer.(*mqtt.Ack); !ok || ack.Code >= mqtt.UnspecifiedError {
		s.t.Fatalf("the picture got the answer %+v: %v", answer, err)
	}
}

func (s *cameraSite) expectBlame(client, firstRemedy string) {
	s.t.Helper()
	all := s.expectExportedProblems()
	if len(all) != 1 || !all[0].Is(health.MessagesWaiting) || !strings.HasPrefix(all[0].Subject.Name, client) ||
		!strings.Contains(all[0].Text, all[0].Subject.Name) || !strings.HasPrefix(all[0].Hint, firstRemedy) {
		s.t.Fatalf("the problems are %+v, want one that names %s and advises %q", all, client, firstRemedy)
	}
}

func (s *cameraSite) expectHealthAfter(d time.Duration) {
	s.t.Helper()
	time.Sleep(d)
	if all := s.expectExportedProblems(); len(all) > 0 {
		s.t.Errorf("the problems are %+v", all)
	}
}

func withAndWithoutIsolation(t *testing.T, f func(t *testing.T, isolate bool)) {
	for _, isolate := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("isolateUsers=", isolate), func(t *testing.T) { f(t, isolate) })
	}
}

func TestBlameForStalledUpload(t *testing.T) {
	withAndWithoutIsolation(t, func(t *testing.T, isolate bool) {
		s := startCameraSite(t, isolate, "64MB")
		s.upload("garden", 10_000)
		stalled := s.upload("cellar", 0)
		s.expectPictureWithin(10 * time.Second)
		if rest := stalled.ReadToEnd(); len(rest) > 0 {
			t.Errorf("the stalled client got %+v", rest)
		}
		s.expectBlame("cellar", "fix this client's network")
		if want := `in the middle of a packet while others were waiting" client=cellar`; !strings.Contains(s.Log(), want) {
			t.Errorf("the log lacks %s", want)
		}

		s.upload("cellar", pictureBytes).ExpectAck(mqtt.PUBACK, 1)
		s.expectPictureWithin(3 * time.Second)
		s.expectHealthAfter(35 * time.Second)
	})
}

func TestBlameForSlowUpload(t *testing.T) {
	withAndWithoutIsolation(t, func(t *testing.T, isolate bool) {
		s := startCameraSite(t, isolate, "64MB")
		s.upload("modem-1", 1000)
		s.upload("modem-2", 1000)
		s.upload("door", pictureBytes)
		time.Sleep(15 * time.Second)
		s.expectBlame("modem-", "raise memoryLimit")
		s.Stop()

		s = startCameraSite(t, isolate, "128MB")
		s.upload("modem-1", 1000)
		s.upload("modem-2", 1000)
		s.expectPictureWithin(3 * time.Second)
		s.expectHealthAfter(15 * time.Second)
	})
}

// Twenty displays stop reading, and each is sent its own picture.
func TestBlameForStalledReaders(t *testing.T) {
	withAndWithoutIsolation(t, func(t *testing.T, isolate bool) {
		s := startCameraSite(t, isolate, "64MB")
		app, picture := s.connect("app"), strings.Repeat("x", pictureBytes)
		show := func(id string) *mqtttest.Client {
			c := s.connect(id)
			c.Subscribe("pictures/"+id, 1)
			app.Publish("pictures/"+id, picture, 1)
			return c
		}
		var displays []*mqtttest.Client
		for i := range 20 {
			displays = append(displays, show(fmt.Sprint("display-", i)))
		}
		healthy := show("hall")
		if _, err := healthy.Read(time.Second); err == nil {
			t.Fatal("the memory is not full")
		}
		answer, err := healthy.Read(12 * time.Second)
		testutil.Must(t, err)
		healthy.Acknowledge(answer.(*mqtt.Publish))
		s.expectBlame("display-", "fix this client")

		for _, c := range displays {
			testutil.Must(t, c.Close())
		}
		show("kitchen").ReceiveMessage("pictures/kitchen", picture, 1)
		s.expectHealthAfter(35 * time.Second)
	})
}
