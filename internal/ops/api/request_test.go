package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// maxParked is more than the usual limit of connections.
const maxParked = 80

type answer struct {
	admin.Reply
	admin.Outcome
	status int // 0 if there was no response
}

// startRequest sends POST /request in the background.
func (s *service) startRequest(ctx context.Context, user, body string) <-chan answer {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+"/request", strings.NewReader(body))
	testutil.Must(s.t, err)
	r.SetBasicAuth(user, user)
	r.Close = true
	result := make(chan answer, 1)
	go func() {
		var a answer
		if resp, err := s.client.Do(r); err == nil {
			if json.NewDecoder(resp.Body).Decode(&a) == nil {
				a.status = resp.StatusCode
			}
			_ = resp.Body.Close()
		}
		result <- a
	}()
	return result
}

func (s *service) expectReply(result <-chan answer, payload string) {
	s.t.Helper()
	if a := testutil.Receive(s.t, result); a.status != http.StatusOK || a.Payload != payload {
		s.t.Errorf("got %+v, want %q", a, payload)
	}
}

func (s *service) expectOutcome(result <-chan answer, status int, mayHaveArrived bool) {
	s.t.Helper()
	if a := testutil.Receive(s.t, result); a.status != status || a.MayHaveArrived == nil || *a.MayHaveArrived != mayHaveArrived {
		s.t.Errorf("got %+v, want %d with mayHaveArrived=%t", a, status, mayHaveArrived)
	}
}

func reply(c *mqtttest.Client, to *mqtt.Publish, payload string) {
	m := c.Message(string(to.ResponseTopic), payload, 1)
	m.CorrelationData = to.CorrelationData
	c.PublishPacket(m)
}

func TestResponseTopicRevealsOnlyTheReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		device, other := s.node.Connect("device"), s.node.Connect("other")
		device.Subscribe("cmd/#", 1)
		other.PublishRetained("private", "secret", 1)

		result := s.startRequest(t.Context(), "shop", `{"topic":"cmd","responseTopic":"private","client":"device","timeout":300}`)
		command := device.Receive()
		device.Publish("private", "secret", 1)
		reply(device, &mqtt.Publish{ResponseTopic: command.ResponseTopic, CorrelationData: []byte("another request")}, "secret")
		reply(other, command, "wrong client")
		reply(device, command, "\xff")
		s.expectReply(result, "/w==")

		result = s.startRequest(t.Context(), "shop", `{"topic":"cmd/{id}","payload":"{id}","responseTopic":"private/{id}","timeout":300}`)
		command = device.Receive()
		if string(command.Topic) != "cmd/"+string(command.Payload) {
			t.Errorf("got %q on %q", command.Payload, command.Topic)
		}
		device.Publish("private/{id}", "secret", 1)
		device.Publish("private/"+string(command.Payload), "by topic", 0)
		s.expectReply(result, "by topic")

		const anyReply = `{"topic":"cmd","responseTopic":"private","anyReply":true,"timeout":300}`
		for body, want := range map[string]int{
			anyReply: 403,

			`{"topic":"cmd","responseTopic":"#"}`:                             400,
			`{"topic":"cmd","responseTopic":"+/{id}"}`:                        400,
			`{"topic":"cmd","responseTopic":"$SYS/broker/uptime"}`:            400,
			`{"topic":"cmd","responseTopic":"$share/g/private"}`:              400,
			`{"topic":"cmd","responseTopic":"{id}/a"}`:                        400,
			`{"topic":"cmd","responseTopic":"cmd"}`:                           400,
			`{"topic":"$delayed/1/cmd"}`:                                      400,
			`{"topic":"cmd","qos":0,"receipt":true}`:                          400,
			`{"topic":"cmd","correlationData":"1"}`:                           422,
			`{"topic":"cmd","qos":2}`:                                         422,
			`{"topic":"cmd","payload":"` + strings.Repeat("x", 64<<10) + `"}`: 413,
		} {
			if status, b := s.request(http.MethodPost, "/request", "shop", body); status != want {
				t.Errorf("%.100s: %d %s, want %d", body, status, b, want)
			}
		}
		result = s.startRequest(t.Context(), "alice", anyReply)
		device.Receive()
		device.Publish("private", "for the operator", 1)
		s.expectReply(result, "for the operator")
	})
}

func TestOneReplyAnswersOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		lamp, fan := s.node.Connect("lamp"), s.node.Connect("fan")
		lamp.Subscribe("set", 0)
		start := func(client string) <-chan answer {
			body := fmt.Sprintf(`{"topic":"set","payload":%q,"client":%[1]q,"responseTopic":"state","anyReply":true,"timeout":300}`, client)
			return s.startRequest(t.Context(), "", strings.Replace(body, `"client":"",`, "", 1))
		}
		first := start("")
		old := lamp.ExpectMessage("set", "", 0)
		s.expectOutcome(start(""), http.StatusConflict, false)
		s.expectOutcome(start("fan"), http.StatusConflict, false)
		lamp.Publish("state", "1", 1)
		s.expectReply(first, "1")

		first = start("lamp")
		lamp.ExpectMessage("set", "lamp", 0)
		second := start("fan")
		lamp.ExpectMessage("set", "fan", 0)
		s.expectOutcome(start(""), http.StatusConflict, false)
		s.expectOutcome(start("fan"), http.StatusConflict, false)
		reply(lamp, old, "late")
		fan.Publish("state", "3", 1)
		lamp.Publish("state", "2", 1)
		s.expectReply(first, "2")
		s.expectReply(second, "3")
	})
}

func TestWaitingRequestsHaveTheirOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const body = `{"topic":"cmd","timeout":300}`
		s := serve(t, users(t))
		device := s.node.Connect("device")
		device.Subscribe("cmd", 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var results []<-chan answer
		var commands []*mqtt.Publish
		for range maxParked {
			results = append(results, s.startRequest(ctx, "shop", body))
			commands = append(commands, device.Receive())
		}
		s.expectOutcome(s.startRequest(ctx, "shop", body), http.StatusServiceUnavailable, false)
		if status, b := s.request(http.MethodGet, "/overview", "bob", ""); status != http.StatusOK {
			t.Errorf("%d %s", status, b)
		}
		for _, i := range []int{7, 0, maxParked - 1} {
			reply(device, commands[i], fmt.Sprint(i))
			s.expectReply(results[i], fmt.Sprint(i))
		}
		cancel()
		testutil.Eventually(t, "the abandoned requests have ended", func() bool { return s.node.Overview().RequestsWaiting == 0 })
		if n := s.node.Overview().RequestsRefused; n != 1 {
			t.Errorf("%d refusals were counted", n)
		}
	})
}

func TestCommandMayArriveThroughAnotherSubscriber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		leave := func(id string) {
			s.node.Connect(id).Disconnect()
			s.node.AwaitEnd(id)
		}
		stay := func(id string) { s.node.Connect(id) }
		remove := func(id string) {
			s.node.Connect(id, func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = true, 0 }).Disconnect()
		}
		var checks []func()
		for name, tt := range map[string]struct {
			before, during func(id string) // what the named device does
			subscriber     string
			want           bool
		}{
			"nobody":     {subscriber: "none"},
			"no-session": {want: true},
			"group":      {subscriber: "shared", want: true},
			"offline":    {before: leave},
			"online":     {before: stay},
			"resumed":    {before: leave, during: leave},
			"appears":    {during: leave, want: true},
			"vanishes":   {before: leave, during: remove, want: true},
			"taken-over": {before: stay, during: stay, want: true},
			"bridge-3":   {before: leave, subscriber: "flag", want: true},
			"bridge-5":   {before: leave, subscriber: "option", want: true},
			"answered":   {before: leave, subscriber: "replies", want: true},
		} {
			other := s.node.Connect("other-"+name, func(p *mqtt.Connect) {
				if tt.subscriber == "flag" {
					p.Version, p.Bridge = mqtt.V311, true
				}
			})
			prefix := map[string]string{"none": "elsewhere/", "shared": "$share/g/"}[tt.subscriber]
			other.Subscribe(prefix+name, 1, func(p *mqtt.Subscribe) { p.Filters[0].RetainAsPublished = tt.subscriber == "option" })
			if tt.before != nil {
				tt.before(name)
			}
			result := s.startRequest(t.Context(), "", fmt.Sprintf(`{"topic":%q,"client":%[1]q,"timeout":2}`, name))
			if tt.subscriber != "none" {
				command := other.Receive()
				if tt.subscriber == "replies" {
					reply(other, command, "done")
				}
			}
			if tt.during != nil {
				tt.during(name)
			}
			checks = append(checks, func() {
				t.Log(name)
				s.expectOutcome(result, http.StatusGatewayTimeout, tt.want)
			})
		}
		for _, check := range checks {
			check()
		}
	})
}

func TestShutdownEndsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		device := s.node.Connect("device")
		device.Subscribe("cmd", 1)
		result := s.startRequest(t.Context(), "", `{"topic":"cmd","timeout":300}`)
		device.Receive()
		s.node.Admin().Close()
		s.expectOutcome(result, http.StatusServiceUnavailable, true)
	})
}

// tests/model covers the states across failures, and on RocketMQ.
func TestReceipts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		var done admin.Published
		publish := func(body string) {
			_, b := s.request(http.MethodPost, "/publish", "shop", body)
			testutil.Must(t, json.Unmarshal(b, &done))
		}
		expect := func(client, want string) {
			t.Helper()
			_, b := s.request(http.MethodGet, "/receipt?client="+client+"&position="+done.Position, "shop", "")
			if !strings.Contains(string(b), want) {
				t.Errorf("%s at %s: %s, want %s", client, done.Position, b, want)
			}
		}
		device := s.node.Connect("device")
		device.Subscribe("cmd", 2)
		for _, tt := range []struct {
			qos     byte
			receipt bool
			ack     mqtt.Ack
			want    string
		}{
			{1, true, mqtt.Ack{Type: mqtt.PUBACK}, `"acknowledged"`},
			{1, false, mqtt.Ack{Type: mqtt.PUBACK}, "the option receipt"},
			{1, true, mqtt.Ack{Type: mqtt.PUBACK, Code: mqtt.QuotaExceeded}, "error code"},
			{2, true, mqtt.Ack{Type: mqtt.PUBREC, Code: mqtt.QuotaExceeded}, "error code"},
		} {
			publish(fmt.Sprintf(`{"topic":"cmd","qos":%d,"receipt":%t}`, tt.qos, tt.receipt))
			tt.ack.PacketID = device.ExpectMessage("cmd", "", tt.qos).PacketID
			expect("device", `"inflight"`)
			device.MustSend(&tt.ack)
			device.Ping()
			expect("device", tt.want)
			expect("other", `"unknown"`)
		}
		for _, done.Position = range []string{"7", "log-0--1", "log-0-1-5-5", done.Position + "-"} {
			expect("device", "invalid position")
		}
		for _, done.Position = range []string{"log-0-0", "log-5-1", "log-0-999999"} {
			expect("device", "no such message")
		}
	})
}
