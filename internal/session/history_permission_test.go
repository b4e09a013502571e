package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestReplayNeedsPermission(t *testing.T) {
	own, line := "pattern read a/#", "pattern read $replay/a/#"
	for name, tt := range map[string]struct {
		file   []string
		server *fakeAuthorizer
		want   mqtt.ReasonCode
		hint   string
	}{
		"own topics":            {file: []string{own}, want: mqtt.NotAuthorized, hint: "topic read $replay/a/#"},
		"line":                  {file: []string{own, line}, want: mqtt.GrantedQoS1},
		"all topics":            {file: []string{"pattern read #"}, want: mqtt.GrantedQoS1},
		"server: #":             {server: &fakeAuthorizer{denied: []string{"$"}}, want: mqtt.GrantedQoS1},
		"server: $replay":       {server: &fakeAuthorizer{denied: []string{"#"}}, want: mqtt.GrantedQoS1},
		"server: own topics":    {server: &fakeAuthorizer{denied: []string{"#", "$"}}, want: mqtt.NotAuthorized, hint: "$replay/a/#"},
		"server: unavailable":   {server: &fakeAuthorizer{}, want: mqtt.ImplementationSpecific},
		"line and server":       {file: []string{own, line}, server: &fakeAuthorizer{denied: []string{"#", "$"}}, want: mqtt.GrantedQoS1},
		"server denies a/#":     {file: []string{own, line}, server: &fakeAuthorizer{denied: []string{"a"}}, want: mqtt.NotAuthorized},
		"server only restricts": {file: []string{own}, server: &fakeAuthorizer{}, want: mqtt.NotAuthorized},
		"server abstains":       {file: []string{"pattern read #"}, server: &fakeAuthorizer{abstain: true}, want: mqtt.GrantedQoS1},
		"server denies #, and abstains": {
			file: []string{"pattern read #"}, server: &fakeAuthorizer{denied: []string{"#"}, abstain: true}, want: mqtt.NotAuthorized,
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			log := &testutil.LogBuffer{}
			b := newBroker(t, logTo(log), func(b *broker) {
				if tt.file != nil {
					b.rules = rulesOf(t, tt.file...)
				}
				if tt.server != nil {
					b.authorizer = tt.server
				}
			})
			pub, _ := b.connect(mqtt.V5, "pub", as("all"))
			pub.send("a/b", "past", 1)
			sub, _ := b.connect(mqtt.V5, "sub", as("me"))
			if tt.want == mqtt.ImplementationSpecific {
				tt.server.set(func() { tt.server.unavailable = true })
			}

			if got := sub.subscribeFrom("beginning", "a/#", 1).Codes[0]; got != tt.want {
				t.Fatalf("got %v, want %v", got, tt.want)
			}
			if tt.want == mqtt.GrantedQoS1 {
				sub.wantPublish("a/b", "past", 1)
			}
			sub.nothing()
			if tt.hint != "" {
				wantLine(t, log, mayNotReplay, tt.hint)
			}
		})
	}
}

// The steps are closer together than the store can tell times apart in its search.
func TestReplayBeginsWithTheHolderOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "pattern read d/%u", "pattern read $replay/d/%u")))
		list, err := users.Open(users.Options{Clock: b.m.opts.Clock})
		testutil.Must(t, err)
		b.m.opts.Users = list
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		send := func(payload string) {
			b.clock.move(time.Millisecond)
			pub.send("d/lock", payload, 1)
			b.clock.move(time.Millisecond)
		}
		wantReplay := func(from string, want ...string) {
			t.Helper()
			sub, _ := b.connect(mqtt.V5, "lock", as("lock"))
			sub.subscribeFrom(from, "d/lock", 1)
			for _, payload := range want {
				sub.ack(mqtt.PUBACK, sub.wantPublish("d/lock", payload, 1).PacketID)
			}
			sub.nothing()
			sub.gone()
		}

		send("before")
		b.enroll(list, "lock")
		send("first holder")
		b.enroll(list, "lock") // a new password
		wantReplay("beginning", "before", "first holder")

		_, err = list.Delete(t.Context(), []string{"lock"})
		testutil.Must(t, err)
		send("no holder")
		b.enroll(list, "lock")
		wantReplay("beginning")
		send("second holder")
		b.enroll(list, "lock")
		wantReplay("beginning", "second holder")
		wantReplay("0s", "second holder") // the search may start a second early

		b.clock.move(time.Hour)
		send("later")
		wantReplay("2h", "second holder", "later")
		wantReplay("10m", "later")
	})
}
