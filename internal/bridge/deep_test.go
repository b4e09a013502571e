package bridge_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message whose topic is too deep, before or after the mapping, does not hold up the next one.
func TestDeepTopicIsDropped(t *testing.T) {
	deepest := strings.Repeat("x/", topic.MaxLevels-1) + "x"
	for _, c := range []struct {
		rule, name string
		drop       consumer.Drop
	}{
		{"# in 2", deepest + "/x", consumer.DropRefused},
		{`# in 2 here/ ""`, deepest, consumer.DropUnmapped},
	} {
		simulate(t, c.rule, func(t *testing.T, s *site) {
			s.start("topics="+c.rule, "notifications=false")
			s.awaitAddress("a")
			for qos := range byte(3) {
				s.a.do(func() { s.a.send(message(c.name, "deep", qos, uint16(qos))) })
			}
			s.a.do(func() { s.a.send(message("t", "next", 1, 3)) })
			time.Sleep(time.Minute)

			s.expectHeard("next")
			if status := s.status(); status.Dropped[c.drop] != 3 || status.Connects != 1 {
				t.Errorf("got %+v", status)
			}
		})
	}
}

// The remote broker has deleted a value that version 0.6 received from it.
func TestDeepTopicIsCleared(t *testing.T) {
	simulate(t, "after an outage", func(t *testing.T, s *site) {
		s.a.retained = map[string]string{}
		s.start("topics=# both 2", "notifications=false", "reconnectMin=1s", "reconnectMax=2s")
		want := s.beginOutage()
		m := &store.Message{
			Topic: "there" + strings.Repeat("/x", topic.MaxLevels), Payload: []byte("old"), QoS: 1, Retain: true,
			Origin: store.OriginOf("$bridge/up"),
		}
		_, err := store.Await(func(done store.Completion) { s.store.Append(m, done, 0) })
		testutil.Must(t, err)

		s.a.cut(false)
		time.Sleep(time.Minute)
		s.expectRetained(s.a, "after the outage", want)
	})
}
