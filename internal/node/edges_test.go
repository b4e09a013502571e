//go:build slow || long || race

package node_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// edgeCase is a message together with the offline session that subscribes to it.
type edgeCase struct {
	root                  string // begins the topic, and is unique
	publisher, subscriber string
	topic, payload        string
	properties            mqtt.Properties
	expiry                uint32 // 0 for none
	qos                   byte
	will, delayed, retain bool

	share, filter string
	options       mqtt.SubscribeFilter
	id            uint32

	sent time.Time
}

// edge is a limit. The broker must accept the value low, and the test searches for the highest one
// that it accepts, so that the test need not know the limits of each store.
type edge struct {
	name      string
	low, high int
	apply     func(c *edgeCase, n int)
}

func padTo(n int, s string) string { return s + strings.Repeat("x", n-len(s)) }

var edges = []edge{
	{"topic levels", topic.MaxLevels, 200, func(c *edgeCase, n int) { c.topic += strings.Repeat("/", n-3) }},
	{"topic length", 15_000, topic.MaxLength, func(c *edgeCase, n int) { c.topic = padTo(n-len(c.delayPrefix()), c.topic) }},
	{"content type", 15_000, math.MaxUint16, func(c *edgeCase, n int) { c.properties.ContentType = []byte(padTo(n, "")) }},
	{"response topic", 15_000, math.MaxUint16, func(c *edgeCase, n int) { c.properties.ResponseTopic = []byte(strings.Repeat("/", n)) }},
	{"correlation data", 15_000, math.MaxUint16, func(c *edgeCase, n int) { c.properties.CorrelationData = slices.Repeat([]byte{1}, n) }},
	{"user property", 4000, math.MaxUint16, func(c *edgeCase, n int) {
		c.properties.User = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte(strings.Repeat("\x01", n))}}
	}},
	{"user properties", 10, 50, func(c *edgeCase, n int) {
		c.properties.User, c.payload = make([]mqtt.UserProperty, 100*n), padTo(4000, "")
	}},
	{"payload", 15_000, edgePacketSize, func(c *edgeCase, n int) {
		if c.will {
			n = min(n, math.MaxUint16) // CONNECT cannot hold more
		}
		c.payload = padTo(n, c.payload)
	}},
	{"empty payload", 0, 0, func(c *edgeCase, _ int) { c.payload, c.retain = "", false }},
	{"client IDs", 15_000, math.MaxUint16, func(c *edgeCase, n int) {
		c.publisher, c.subscriber = padTo(n, c.publisher), padTo(n, c.subscriber)
	}},
	{"filter levels", topic.MaxLevels, 200, func(c *edgeCase, n int) {
		c.topic, c.filter = c.root+strings.Repeat("/x", n-2), c.root+strings.Repeat("/+", n-2)
	}},
	{"filter length", 15_000, topic.MaxLength - len("$delayed/60/"), func(c *edgeCase, n int) {
		c.topic = padTo(n, c.topic)
		c.filter = c.topic
	}},
	{"share name", 15_000, topic.MaxLength, func(c *edgeCase, n int) { c.share = padTo(n-len(c.filter)-1, "$share/") + "/" }},
}

const edgePacketSize = 100_000 // enough for a string of the maximum length

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// drawEdgeCase chooses the values that no edge sets.
func drawEdgeCase(r *rand.Rand, root string) edgeCase {
	text := func() string {
		return oneOf(r, "", " ", "a", "%,|*$", `"\<`, "\x01\x02\n\x7f", "\u2028\ufeff\ufffd", "\uffff\U0010ffff", "\u2605\r\n\t\u2600")
	}
	flip := func() bool { return oneOf(r, false, true) }
	c := edgeCase{
		root: root, publisher: "from " + root + text(), subscriber: "to " + root + text(), topic: root + "/" + text(),
		payload: cmp.Or(text(), "\x00\xff"), expiry: oneOf[uint32](r, 0, math.MaxInt32+1, math.MaxUint32),
		qos: oneOf[byte](r, 1, 2), delayed: flip(), retain: flip(),
		share: oneOf(r, "", "", "$share/%/", "$queue/"), filter: root + "/#", id: oneOf[uint32](r, 0, 1, mqtt.MaxLength),
		options: mqtt.SubscribeFilter{
			QoS: oneOf[byte](r, 1, 2), NoLocal: flip(), RetainAsPublished: flip(), RetainHandling: oneOf[byte](r, 0, 1, 2),
		},
	}
	if flip() {
		c.properties = mqtt.Properties{
			HasPayloadFormat: flip(), PayloadFormat: oneOf[byte](r, 0, 1), ContentType: []byte(text()), ResponseTopic: []byte("/" + text()),
			CorrelationData: []byte(text()), User: []mqtt.UserProperty{{Key: []byte(text()), Value: []byte(text())}, {}, {}},
		}
	}
	return c
}

func (c *edgeCase) delayPrefix() string {
	if c.delayed {
		return "$delayed/60/"
	}
	return ""
}

func withoutExpiry(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, math.MaxUint32 }

// tryConnect reports whether the node accepts a CONNECT. An oversized one gets no CONNACK.
func tryConnect(client *mqtttest.Client, hello *mqtt.Connect) bool {
	_, err := mqtttest.Handshake(client.Conn, hello)
	return err == nil
}

// subscribe reports whether the node has accepted the session and its subscription.
func (c *edgeCase) subscribe(n *simulated) bool {
	client := n.Dial(mqtt.V5)
	defer client.Drop()
	if !tryConnect(client, mqtttest.Hello(c.subscriber, withoutExpiry)) {
		return false
	}
	c.options.Filter, c.options.NoLocal = []byte(c.share+c.filter), c.options.NoLocal && c.share == ""
	codes := client.SubscribePacket(&mqtt.Subscribe{PacketID: 1, SubscriptionID: c.id, Filters: []mqtt.SubscribeFilter{c.options}})
	return codes[0] < mqtt.UnspecifiedError
}

// publish reports whether the node has accepted the message or the will.
func (c *edgeCase) publish(n *simulated) bool {
	client, name, p := n.Dial(mqtt.V5), []byte(c.delayPrefix()+c.topic), &c.properties
	defer client.Drop()
	c.sent = time.Now()

	hello := mqtttest.Hello(c.publisher)
	if c.will {
		hello.HasWill, hello.Will = true, mqtt.Will{
			Topic: name, Payload: []byte(c.payload), QoS: c.qos, Retain: c.retain,
			HasMessageExpiry: c.expiry != 0, MessageExpiry: c.expiry, Forward: p.Append(nil),
		}
	}
	if connected := tryConnect(client, hello); c.will || !connected {
		return connected
	}

	_ = client.Send(&mqtt.Publish{ // the node does not read an oversized packet to its end
		Topic: name, Payload: []byte(c.payload), QoS: c.qos, Retain: c.retain, PacketID: 1,
		HasMessageExpiry: c.expiry != 0, MessageExpiry: c.expiry, HasPayloadFormat: p.HasPayloadFormat, PayloadFormat: p.PayloadFormat,
		ContentType: p.ContentType, ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData, User: p.User,
	})
	ack, ok := client.Next().(*mqtt.Ack)
	return ok && ack.Code < mqtt.UnspecifiedError
}

// search returns the case with the highest value that the node accepts. Each attempt has its own
// root of the same length, and is otherwise the same.
func (e *edge) search(n *simulated, r *rand.Rand, will bool) (highest *edgeCase) {
	seed := r.Uint64()
	for low, high, value := e.low, e.high, e.high; low <= high; value = (low + high) / 2 {
		c := drawEdgeCase(rand.New(rand.NewPCG(seed, 0)), fmt.Sprintf("t/%016x", r.Uint64()))
		c.will = will
		e.apply(&c, value)
		if c.subscribe(n) && c.publish(n) {
			highest, low = &c, value+1
		} else {
			high = value - 1
		}
	}
	if highest == nil {
		n.t.Fatalf("%s: the node refuses %d", e.name, e.low)
	}
	return highest
}

// compare returns an error unless the client's next packet is the unchanged message.
func (c *edgeCase) compare(client *mqtttest.Client, retain bool) error {
	p, err := mqtttest.Read[mqtt.Publish](client.Conn)
	if err != nil {
		return err
	}
	var id uint32
	if len(p.SubscriptionIDs) == 1 {
		id = p.SubscriptionIDs[0]
	}

	const format = "topic %.4x, payload %.4x, properties %.4x, QoS %d, RETAIN %t, subscription %d, expires %t"
	sum := sha256.Sum256
	got := fmt.Sprintf(format, sum(p.Topic), sum(p.Payload), sum(p.Forward), p.QoS, p.Retain, id, p.HasMessageExpiry)
	want := fmt.Sprintf(format, sum([]byte(c.topic)), sum([]byte(c.payload)), sum(c.properties.Append(nil)),
		min(c.qos, c.options.QoS), retain, c.id, c.expiry != 0)
	if got != want {
		return fmt.Errorf("got %s; want %s", got, want)
	}
	if used := time.Duration(c.expiry-p.MessageExpiry) * time.Second; used > time.Since(c.sent)+time.Second {
		return fmt.Errorf("the expiry interval has changed from %d to %d", c.expiry, p.MessageExpiry)
	}
	return nil
}

// verify checks the subscription, the backlog and the retained message.
func (c *edgeCase) verify(n *simulated) error {
	stored, err := n.Node().Store().Load(c.subscriber)
	testutil.Must(n.t, err)
	filter, _ := topic.ExpandQueue(c.share + c.filter)
	if stored == nil || !slices.ContainsFunc(stored.Subscriptions, func(s store.Subscription) bool {
		return s.Filter == filter && s.QoS == c.options.QoS && s.NoLocal == c.options.NoLocal &&
			s.RetainAsPublished == c.options.RetainAsPublished && s.RetainHandling == c.options.RetainHandling
	}) {
		return fmt.Errorf("the subscription %.60q is missing or has changed", filter)
	}

	client := n.Connect(c.subscriber, withoutExpiry)
	defer client.Drop()
	if err := c.compare(client, c.retain && c.options.RetainAsPublished); err != nil || !c.retain {
		return err
	}

	late := n.Connect("late")
	defer late.Drop()
	late.Subscribe(c.filter, c.options.QoS, func(p *mqtt.Subscribe) { p.SubscriptionID = c.id })
	return c.compare(late, true)
}

// Whatever PUBLISH, a will or SUBSCRIBE accepts at the edge of a limit survives the store, an
// export and an import unchanged.
func TestEdgesSurviveExportAndImport(t *testing.T) {
	settings := []string{
		"delayedPublish=true", "queuePrefix=true", "allowControlCharacters=true", "maxSessionExpiry=never",
		fmt.Sprint("maxPacketSizeInByte=", edgePacketSize),
	}
	for _, seed := range testutil.Seeds(t, 1, 10) {
		onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
			source, target := start(settings...), start(settings...)
			r, cases := rand.New(rand.NewPCG(seed, 0)), map[string]*edgeCase{}
			for _, e := range edges {
				cases[e.name+" with PUBLISH"] = e.search(source, r, false)
				cases[e.name+" with a will"] = e.search(source, r, true)
			}

			time.Sleep(time.Second) // the wills are published
			if leftOut := source.copyTo(target); leftOut != nil {
				t.Errorf("seed %d: left out %+v", seed, leftOut)
			}
			time.Sleep(time.Minute) // the delayed messages are published

			for _, name := range slices.Sorted(maps.Keys(cases)) {
				if before, after := cases[name].verify(source), cases[name].verify(target); before != nil || after != nil {
					t.Errorf("seed %d, %s:\nat the source: %v\nafter the import: %v", seed, name, before, after)
				}
			}
		})
	}
}

// The API of version 0.6 stored a response topic with a wildcard, which no decoder accepts.
func TestInvalidResponseTopic(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		source, target := simulate(t), simulate(t)
		if _, err := source.admin().Publish(t.Context(), &admin.Message{Topic: "other", ResponseTopic: "r/#"}); err == nil {
			t.Error("the API has accepted the message")
		}

		invalid := mqtt.Properties{ResponseTopic: []byte("r/#")}
		source.storeUnchecked(store.Message{Topic: "t", Payload: []byte("x"), QoS: 1, Retain: true, Forward: invalid.Append(nil)})
		if leftOut := source.copyTo(target); len(leftOut) != 1 || leftOut[0].Count != 2 {
			t.Errorf("left out %+v, want the properties of two messages", leftOut)
		}
		c := target.Connect("c")
		c.Subscribe("t", 1)
		c.ReceiveMessage("t", "x", 1)
	})
}

// An import stores the topic and the properties inside the payload of a carrier.
func TestLargestPayloadOfRocketMQIsImported(t *testing.T) {
	testutil.Simulate(t, "RocketMQ", func(t *testing.T) {
		source, target := simulateOnNewRocketMQ(t, "maxPacketSizeInByte=5MB"), simulateOnNewRocketMQ(t)
		c := edgeCase{
			publisher: "from", subscriber: "to", topic: padTo(30_000, "t/"), payload: padTo(4032<<10, ""), qos: 1, retain: true,
			filter: "t/#", options: mqtt.SubscribeFilter{QoS: 1},
		}
		if !c.subscribe(source) || !c.publish(source) {
			t.Fatal("the message was refused")
		}
		if leftOut := source.copyTo(target); leftOut != nil {
			t.Fatalf("left out %+v", leftOut)
		}
		testutil.Must(t, c.verify(target))
	})
}
