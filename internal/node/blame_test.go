//go:build !race || bulk

package node_test

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// site is a node on a small disk, with the devices pump and meter, and a back end that logs in as
// app.
type site struct {
	*operatedNode
	backend *mqtttest.Client
	// each is the work that goes on during a second, if any.
	each func()
}

func startSite(t *testing.T, settings ...string) *site {
	settings = append(settings, "login=users", "consoleAddress=127.0.0.1", "consolePort=9100", consoleUsersSetting(t),
		"delayedPublish=true", "flushDiskType=ASYNC_FLUSH", "maxPacketSizeInByte=256KB")
	s := &site{operatedNode: &operatedNode{simulateOn(t, time.Now(), 10<<20, settings...), "127.0.0.1:9100"}}
	s.enroll("pump", "meter", "app")
	s.backend = s.login("backend", "app")
	return s
}

func (s *site) login(id, user string, options ...mqtttest.Option) *mqtttest.Client {
	return s.Connect(id, append(options, withPassword(user, "right"))...)
}

func (s *site) pass(seconds int) {
	for range seconds {
		if s.each != nil {
			s.each()
		}
		time.Sleep(time.Second)
	}
}

// tryPublish sends a message that cannot be compressed, and reports whether it was accepted.
func tryPublish(c *mqtttest.Client, topic string, size int, retain bool) bool {
	p := c.Message(topic, "", 1)
	p.Retain, p.Payload = retain, make([]byte, size)
	_, _ = rand.Read(p.Payload)
	c.MustSend(p)
	return mqtttest.Expect[mqtt.Ack](c).Code < mqtt.UnspecifiedError
}

// fill publishes until enough messages were refused for that to be a problem.
func (s *site) fill(c *mqtttest.Client, topic func(i int) string, retain bool) {
	for i, refused := 0, 0; refused < 10; i++ {
		if !tryPublish(c, topic(i), 50_000, retain) {
			refused++
		}
		if i%20 == 19 { // QoS 1 messages wait while the store is unsure of them
			s.pass(1)
		}
	}
}

func (s *site) sendFirmwareToSleeper() {
	c := s.login("pump", "pump", mqtttest.Persistent)
	c.Subscribe("devices/pump/firmware", 1)
	c.Disconnect()
	s.fill(s.backend, func(int) string { return "devices/pump/firmware" }, false)
}

// flood has pump send 200 messages per second to a subscriber that reads 40, beside a few from
// meter. It returns the function that slows pump down.
func (s *site) flood(filter string, qos byte) (slowDown func()) {
	reader := s.login("archive", "app", func(p *mqtt.Connect) { p.ReceiveMaximum = 50 })
	reader.Subscribe(filter, qos)
	pump, meter, rate, unread := s.login("pump", "pump"), s.login("meter", "meter"), 200, 0
	payload := strings.Repeat("x", 2000*int(1-qos))
	send := func(c *mqtttest.Client, n int) {
		var packets []wire.Packet
		for range n {
			packets = append(packets, c.Message("devices/data", payload, qos))
		}
		c.MustSend(packets...)
		for range n * int(qos) {
			mqtttest.Expect[mqtt.Ack](c)
		}
		unread += n
	}
	s.each = func() {
		send(pump, rate)
		send(meter, 2)
		for range min(unread, 40) {
			if p, err := reader.Conn.Read(time.Millisecond); err == nil {
				reader.Acknowledge(p.(*mqtt.Publish))
				unread--
			}
		}
	}
	s.pass(50)
	return func() { rate = 1 }
}

// commandIn matches the command of a remedy.
var commandIn = regexp.MustCompile(`\(rocketmqtt ([^()]+)\)`)

// runCommand returns the step that follows a remedy by running its first command.
func (s *site) runCommand(filter string) func(hint string) {
	return func(hint string) {
		s.expectOutput(strings.Replace(commandIn.FindStringSubmatch(hint)[1], "FILTER", filter, 1)+" --yes", "<nil>$")
	}
}

// trouble is something that goes wrong at a site. The patterns are regular expressions.
type trouble struct {
	// stage causes the trouble, and returns the step that follows its first remedy.
	stage    func(s *site) (follow func(hint string))
	problems []*health.Kind // each of these that is listed must be right, and one must be listed
	culprit  string
	innocent string // must not be named, and neither must a ban be advised
	remedy   string // the beginning of the hint
}

var diskProblems = []*health.Kind{health.StoreFull, health.DiskNearlyFull, health.PublishesRefused}

var troubles = map[string]trouble{
	"firmware for a sleeper that returns": {
		stage: func(s *site) func(string) {
			s.sendFirmwareToSleeper()
			return func(string) {
				c := s.login("pump", "pump", mqtttest.Persistent)
				for p, err := c.Conn.Read(time.Second); err == nil; p, err = c.Conn.Read(time.Second) {
					c.Acknowledge(p.(*mqtt.Publish))
				}
			}
		},
		problems: diskProblems, culprit: `backlogs belong to "pump" .*client "backend" has published 100%`,
		remedy: `connect the offline client "pump"`,
	},
	"no room to retain because of a sleeper": {
		stage: func(s *site) func(string) {
			s.sendFirmwareToSleeper()
			s.each = func() { s.backend.PublishRetained("devices/meter/plan", rand.Text()+strings.Repeat("x", 100_000), 0) }
			s.pass(20)
			return s.runCommand("")
		},
		problems: []*health.Kind{health.MessagesDropped}, culprit: `not retained .*"pump"`, innocent: "maxRetained",
		remedy: `connect the offline client "pump"`,
	},
	"a back end that is offline": {
		stage: func(s *site) func(string) {
			c := s.login("archive", "app", mqtttest.Persistent)
			c.Subscribe("devices/#", 1)
			c.Disconnect()
			s.fill(s.login("pump", "pump"), func(int) string { return "devices/pump/data" }, false)
			return s.runCommand("")
		},
		problems: diskProblems, culprit: `backlogs belong to "archive" .*client "pump" has published`,
		remedy: `connect the offline client "archive"`,
	},
	"another program": {
		stage: func(s *site) func(string) {
			for i := range 20 {
				tryPublish(s.backend, fmt.Sprint("devices/", i, "/plan"), 50_000, true)
			}
			s.pass(1)
			testutil.Must(s.t, s.files.Occupy("/video", 10<<20))
			s.fill(s.backend, func(int) string { return "devices/meter/plan" }, false)
			return func(string) { testutil.Must(s.t, s.files.Remove("/video")) }
		},
		problems: diskProblems, culprit: "other files have filled the disk", innocent: `holds|published`, remedy: "remove other files",
	},
	"retained messages": {
		stage: func(s *site) func(string) {
			s.fill(s.login("pump", "pump"), func(i int) string { return fmt.Sprint("devices/pump/", i) }, true)
			return s.runCommand("devices/pump/#")
		},
		problems: diskProblems, culprit: `retained messages take .*client "pump"`, innocent: `"app"`, remedy: "clear retained messages",
	},
	"delayed messages": {
		stage: func(s *site) func(string) {
			s.fill(s.login("pump", "pump"), func(int) string { return "$delayed/3600/devices/pump/data" }, false)
			return s.runCommand("devices/pump/#")
		},
		problems: diskProblems, culprit: `delayed messages take .*client "pump"`, innocent: `"app"`, remedy: "cancel delayed messages",
	},
	"a new session at each start": {
		stage: func(s *site) func(string) {
			for i := 0; tryPublish(s.backend, "devices/meter/set", 1, false); i++ {
				c := s.login(fmt.Sprint("esp-", i), "pump", mqtttest.Persistent)
				var filter strings.Builder
				for range 2000 {
					filter.WriteString(rand.Text())
				}
				c.MustSend(mqtttest.Subscription(1, 1, filter.String()))
				s.pass(1)
				c.Drop()
			}
			s.pass(20)
			return s.runCommand("")
		},
		problems: diskProblems, culprit: `stored sessions take .*user "pump"`, innocent: `"app" holds`, remedy: "delete unused sessions",
	},
	"a flood":            {stage: floodOf("devices/#", 1), problems: lagProblems, culprit: floodCulprit, remedy: floodRemedy},
	"a flood to a group": {stage: floodOf("$share/g/devices/#", 1), problems: lagProblems, culprit: floodCulprit, remedy: floodRemedy},
	"a flood of QoS 0 drops": {
		stage: floodOf("devices/#", 0), problems: []*health.Kind{health.MessagesDropped},
		culprit: `100% for "archive", 9\d% from client "pump"`, remedy: floodRemedy,
	},
}

const floodCulprit, floodRemedy = `"archive".*client "pump" publishes 9\d%`, `make client "pump" publish less.*maxPublishRate`

var lagProblems = []*health.Kind{health.GrowingLag}

func floodOf(filter string, qos byte) func(*site) func(string) {
	return func(s *site) func(string) {
		slowDown := s.flood(filter, qos)
		return func(string) {
			slowDown()
			s.pass(200) // for the backlog
		}
	}
}

// For each trouble, status names the culprit, and its first remedy ends the trouble.
func TestBlame(t *testing.T) {
	for name, c := range troubles {
		for _, isolation := range []string{"isolateUsers=true", "isolateUsers=false"} {
			testutil.Simulate(t, name+", "+isolation, func(t *testing.T) {
				s := startSite(t, isolation)
				follow := c.stage(s)
				listed := slices.DeleteFunc(overviewOf(s.admin()).Problems, func(p health.Problem) bool {
					return !slices.ContainsFunc(c.problems, p.Is)
				})
				if len(listed) == 0 {
					t.Fatalf("the problem is not listed:\n%s", s.run("status"))
				}
				for _, p := range listed {
					c.check(t, p)
				}
				s.expectOutput("status", c.culprit, c.remedy)

				follow(listed[0].Hint)
				s.pass(90)
				if !tryPublish(s.backend, "other", 50_000, false) {
					t.Error("the back end is still refused")
				}
				s.expectOutput("status", "<nil>$")
			})
		}
	}
}

func (c *trouble) check(t *testing.T, p health.Problem) {
	t.Helper()
	wrong := `\bban\b`
	if c.innocent != "" {
		wrong += "|" + c.innocent
	}
	if !regexp.MustCompile(c.culprit).MatchString(p.Text) || !regexp.MustCompile("^"+c.remedy).MatchString(p.Hint) ||
		regexp.MustCompile(wrong).MatchString(p.Line()) {
		t.Errorf("%s says: %s\nand advises: %s", p.Name, p.Text, p.Hint)
	}
}

// Many publishers that take turns in bursts are not a flood of any one of them.
func TestSlowSubscriberIsBlamedAlone(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		s := startSite(t)
		reader := s.login("archive", "app", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		reader.Subscribe("devices/#", 1)
		devices := s.connectDevices("meter-", 3, withPassword("meter", "right"))
		s.each = func() {
			for _, c := range devices {
				for range 10 {
					c.Publish("devices/data", "x", 1)
				}
			}
			reader.Receive()
		}
		s.pass(50)
		s.expectOutput("status", `client "archive" is falling behind`, "Remedy:? +make it acknowledge faster", "!meter-")
	})
}

func TestExplainKnowsThatMessagesExpire(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		s := startSite(t, "maxMessageExpiry=1m")
		c := s.login("pump", "pump", mqtttest.Persistent)
		c.Subscribe("devices/pump/set", 1)
		c.Disconnect()
		s.backend.Publish("devices/pump/set", "on", 1)
		s.expectOutput("explain devices/pump/set --client pump", "are kept in its session until they expire, the last one at")

		s.pass(61)
		s.expectOutput("explain devices/pump/set --client pump", "the last message expired at", "maxMessageExpiry", "!are kept")
		s.expectOutput("explain --client pump", `maxMessageExpiry=1m.*older ones are gone`)
	})
}
