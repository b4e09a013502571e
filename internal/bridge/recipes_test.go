package bridge_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each recipe in the documentation works with an imitation of what the page says about the product.
func TestRecipes(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/bridges.md")
	testutil.Must(t, err)
	closeIf := func(bad func(*mqtt.Publish) bool, otherwise func(*mqtt.Publish) answer) func(*mqtt.Publish) answer {
		return func(p *mqtt.Publish) answer {
			if p.Topic[0] == '$' || bad(p) {
				return hangUp
			}
			return otherwise(p)
		}
	}
	never, unlimited := func(*mqtt.Publish) bool { return false }, func(*mqtt.Publish) answer { return accept }
	for name, imitate := range map[string]func(*imitation){
		"emqx":   func(b *imitation) { b.echo, b.decide = true, closeIf(never, unlimited) },
		"hivemq": func(b *imitation) { b.noPrivate, b.decide = true, closeIf(never, unlimited) },
		"aws": func(b *imitation) {
			b.noPrivate, b.noQoS2, b.echo, b.echoDelay = true, true, true, 50*time.Millisecond
			unsupported := func(p *mqtt.Publish) bool { return p.Retain || p.QoS == 2 || len(p.Payload) > 128<<10 }
			b.decide = closeIf(unsupported, perSecond(100, ignore))
		},
		"azure": func(b *imitation) {
			b.noPrivate, b.noQoS2, b.needsUser = true, true, true
			b.connack = mqtt.Connack{MaximumQoS: new(byte(1)), RetainAvailable: new(false), MaximumPacketSize: new(uint32(512 << 10))}
			b.decide = closeIf(func(p *mqtt.Publish) bool { return p.Retain || p.QoS == 2 }, perSecond(1000, refuse))
		},
	} {
		negotiate(t, name, func(t *testing.T, s *site) {
			var settings []string
			for _, m := range regexp.MustCompile(`(?m)^bridge\.`+name+`\.(.*)$`).FindAllStringSubmatch(string(page), -1) {
				if !strings.HasPrefix(m[1], "address=") && !strings.Contains(m[1], "File=") {
					settings = append(settings, m[1])
				}
			}
			s.a.delay = 20 * time.Millisecond
			imitate(s.a)
			s.start(settings...)
			s.awaitAddress("a")
			s.retain("data/t", 2, "0")
			s.publish("data/t", 2, numbers(1, 500)...)
			s.publish("data/t", 1, "large"+strings.Repeat(" ", 600<<10))
			s.within(10*time.Second, "the backlog is forwarded", func() bool { return s.status().Lag == int64(s.status().SetAside) })
			time.Sleep(5 * time.Second)
			s.a.do(func() { s.a.send(message("sites/7/data/t", "0", 1, 1)) })
			time.Sleep(time.Second)
			status := s.status()
			got := int64(len(s.a.received())) + status.Dropped[consumer.DropTooLarge] + int64(status.SetAside)
			if got < 501 || status.Connects != 1 || status.Received != 1 {
				t.Errorf("%d messages were forwarded; %+v", got, status)
			}
		})
	}
}
