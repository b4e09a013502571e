package testkit

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// FakeCluster is an in-memory name server with in-memory brokers. The brokers unpack batches and
// refuse to create topics. The test decides how they handle each send request.
type FakeCluster struct {
	NameServer *remotingtest.Server
	Brokers    []*FakeBroker
	System     *SystemBroker
	Address    string // if set, the name server lists this address for each of Brokers

	Mu     sync.Mutex     // guards the following fields
	Topics map[string]int // number of queues of each topic on each broker
	// Unmarked holds the topics that an application or version 0.8 has created. Nodes have created
	// the others.
	Unmarked map[string]bool
	// KV config of the namespace LMQ; nil if the namespace does not exist.
	KV          map[string]string
	Version     string   // broker version; if it is empty, the brokers report none
	JavaProxies []string // client IDs of the running Java proxies
	// Store time of the last message that Java proxies consumed, in Unix milliseconds.
	LastConsumed int64
	// ListSystem makes System a member of the cluster, so that nodes track its retention.
	ListSystem bool
}

// FakeBroker is one broker of a FakeCluster.
type FakeBroker struct {
	Cluster *FakeCluster
	Name    string
	Server  *remotingtest.Server
	// Plan decides the outcome of the n-th send request, counting from 0, and may block. If it is
	// nil, every request succeeds. It must be set before the first request.
	Plan func(n int, batch []Sent) Reply
	// Hook, if set, sees each request first and reports whether it has handled the request. It must
	// be set before the first request.
	Hook func(r *remotingtest.Request) bool

	Mu       sync.Mutex // guards the following fields
	ReadOnly bool
	requests [][]Sent          // send requests in the order of their arrival
	Log      map[string][]Sent // stored messages, keyed by topic/queue
	first    map[string]int    // offset of the oldest readable message, keyed like Log
	lag      time.Duration     // how far the broker's clock is behind
	parked   []parkedPull
	faults   faults
	held     string // the key in Log of a queue whose pulls are not answered

	pullDelays  map[string]time.Duration // by topic; replaced, never modified
	suspendTime time.Duration            // see SuspendSlowly
}

// Reply describes how a FakeBroker handles a send request.
type Reply struct {
	Code   int32
	Remark string
	Append bool          // store the messages, regardless of Code, Lost or Silent
	Lost   bool          // close the connection instead of responding
	Silent bool          // do not respond
	Delay  time.Duration // of the response for stored messages
}

// Sent is one message of a send request.
type Sent struct {
	Topic, Payload, Key, After string
	Raw                        message.BatchEntry
	At                         int64 // store time in Unix milliseconds
	Born                       int64 // send time, by the clock of the sender
	Physical                   int64 // offset in the commit log; 0 stands for At
	Code                       int32 // of the response, if the message was stored
}

// StartFakeCluster starts a FakeCluster with the given number of brokers, each of which has four
// queues of every topic. It is stopped when the test ends.
func StartFakeCluster(t testing.TB, brokers int, topics ...string) *FakeCluster {
	f := &FakeCluster{Topics: map[string]int{}, Unmarked: map[string]bool{}}
	for _, topic := range topics {
		f.Topics[topic] = 4
	}
	for i := range brokers {
		b := &FakeBroker{Cluster: f, Name: fmt.Sprint("broker-", string(rune('a'+i))), Log: map[string][]Sent{}}
		b.Server = remotingtest.Start(t, b.Handle)
		f.Brokers = append(f.Brokers, b)
	}
	f.System = startSystemBroker(t, f)
	f.NameServer = remotingtest.Start(t, f.handle)
	return f
}

// Connect returns a client for the cluster, which is closed when the test ends.
func (f *FakeCluster) Connect(t testing.TB) *remoting.Client {
	t.Helper()
	o := ClientOptions(t, f.NameServer.Addr())
	o.BackoffMax = 100 * time.Millisecond
	client, err := remoting.New(o)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// Remove unregisters a broker and stops it.
func (f *FakeCluster) Remove(b *FakeBroker) {
	f.Mu.Lock()
	f.Brokers = slices.DeleteFunc(slices.Clone(f.Brokers), func(other *FakeBroker) bool { return other == b })
	f.Mu.Unlock()
	b.Server.Stop()
}

// AddUnmarked creates a topic with one queue on each broker, as an application would.
func (f *FakeCluster) AddUnmarked(topic string) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Topics[topic], f.Unmarked[topic] = 1, true
}

func sysFlagOf(isUnmarked bool) int32 {
	if isUnmarked {
		return 0
	}
	return remoting.SysFlagMQTT
}

// handle serves the requests to the name server.
func (f *FakeCluster) handle(r *remotingtest.Request) {
	f.Mu.Lock()
	queues := f.Topics[r.Fields["topic"]]
	if queues == 0 && r.Fields["topic"] == nodesTopic {
		queues = min(1, f.Topics[systemPrefix+"TOPIC"])
	}
	kv, err := json.Marshal(map[string]any{"table": f.KV})
	value, hasKey := f.KV[r.Fields["key"]]
	listSystem, sysFlag := f.ListSystem, sysFlagOf(f.Unmarked[r.Fields["topic"]])
	none := f.KV == nil || err != nil
	brokers, override := f.Brokers, f.Address
	f.Mu.Unlock()
	if queues == 0 && strings.HasPrefix(r.Fields["topic"], systemPrefix) {
		brokers, override, queues = []*FakeBroker{f.System.broker}, "", 1
	}
	if r.Code == 106 && listSystem {
		brokers = append(slices.Clone(brokers), f.System.broker)
	}
	var datas, list, table, names []string
	for _, b := range brokers {
		queues := b.servedQueues(r.Fields["topic"], queues)
		if r.Code == CodeGetRoute && queues == 0 {
			continue
		}
		b.Mu.Lock()
		perm := 6
		if b.ReadOnly {
			perm = 4
		}
		addr := cmp.Or(override, b.Server.Addr())
		b.Mu.Unlock()
		data := fmt.Sprintf(`{"brokerAddrs":{"0":%q},"brokerName":%q,"cluster":"DefaultCluster"}`, addr, b.Name)
		datas = append(datas, data)
		table = append(table, fmt.Sprintf("%q:%s", b.Name, data))
		names = append(names, strconv.Quote(b.Name))
		list = append(list, fmt.Sprintf(`{"brokerName":%q,"perm":%d,"readQueueNums":%d,"topicSysFlag":%d,"writeQueueNums":%d}`,
			b.Name, perm, queues, sysFlag, queues))
	}
	switch {
	case r.Code == 106:
		r.Reply(0, "", nil, fmt.Appendf(nil, `{"brokerAddrTable":{%s},"clusterAddrTable":{"DefaultCluster":[%s]}}`,
			strings.Join(table, ","), strings.Join(names, ",")))
	case r.Code == 105 && len(list) > 0:
		r.Reply(0, "", nil, fmt.Appendf(nil, `{"brokerDatas":[%s],"queueDatas":[%s]}`, strings.Join(datas, ","), strings.Join(list, ",")))
	case r.Code == 105:
		r.Reply(17, "no route", nil, nil)
	case r.Code == 101 && hasKey: // GET_KV_CONFIG
		r.Reply(0, "", map[string]string{"value": value}, nil)
	case r.Code == 101, r.Code == 219 && none: // GET_KVLIST_BY_NAMESPACE
		r.Reply(22, "no namespace", nil, nil)
	case r.Code == 219:
		r.Reply(0, "", nil, kv)
	default:
		r.Reply(3, "not supported", nil, nil)
	}
}

// Handle serves the requests to the broker.
func (b *FakeBroker) Handle(r *remotingtest.Request) {
	r.Version = b.Cluster.versionOrdinal()
	if (b.Hook != nil && b.Hook(r)) || b.refusePull(r) || b.handleAfterPromotion(r) {
		return
	}
	switch key := r.Fields["topic"] + "/" + r.Fields["queueId"]; r.Code {
	case 310, 320:
		b.send(r)
		b.AnswerPulls()
	case 38, 208: // GET_CONSUMER_LIST_BY_GROUP, GET_CONSUME_STATS
		b.describeConsumers(r)
	case 30: // GET_MAX_OFFSET
		b.Mu.Lock()
		n := len(b.Log[key])
		b.Mu.Unlock()
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(n)}, nil)
	case 29, 31: // SEARCH_OFFSET_BY_TIMESTAMP, GET_MIN_OFFSET
		b.Mu.Lock()
		first := b.first[key]
		b.Mu.Unlock()
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(first)}, nil)
	case 11:
		b.park(r, key)
	case 351:
		r.Reply(17, "no topic", nil, nil)
	default:
		r.Reply(16, "not allowed", nil, nil)
	}
}

// versionOrdinal returns the value that brokers of Version put into their response headers (enum
// MQVersion.Version), or 0 if they report no version.
func (f *FakeCluster) versionOrdinal() int32 {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	var major, minor, patch int32
	if n, _ := fmt.Sscanf(f.Version, "V%d_%d_%d", &major, &minor, &patch); n < 3 {
		return 0
	}
	return 13 + 200*(major-3) + 20*minor + 2*patch
}

// describeConsumers serves the requests about the Java proxies' consumer group.
func (b *FakeBroker) describeConsumers(r *remotingtest.Request) {
	b.Cluster.Mu.Lock()
	defer b.Cluster.Mu.Unlock()
	switch {
	case r.Code == 38 && len(b.Cluster.JavaProxies) > 0:
		r.Reply(0, "", nil, fmt.Appendf(nil, `{"consumerIdList":[%q]}`, b.Cluster.JavaProxies[0]))
	case r.Code == 208:
		r.Reply(0, "", nil, fmt.Appendf(nil,
			`{"consumeTps":0.0,"offsetTable":{{"brokerName":%q,"queueId":0,"topic":"t1"}:{"brokerOffset":9,"consumerOffset":7,"lastTimestamp":%d,"pullOffset":7}}}`, b.Name, b.Cluster.LastConsumed))
	case r.Code == 38:
		r.Reply(1, "no consumer for this group, "+r.Fields["consumerGroup"], nil, nil)
	default:
		r.Reply(16, "not allowed", nil, nil)
	}
}

func (b *FakeBroker) send(r *remotingtest.Request) {
	b.Mu.Lock()
	now := time.Now().Add(-b.lag)
	b.Mu.Unlock()
	born, _ := strconv.ParseInt(r.Fields["g"], 10, 64)
	var batch []Sent
	if r.Code == 310 { // SEND_MESSAGE_V2
		one, err := message.AppendBatchEntry(nil, 0, r.Body, []byte(r.Fields["i"]))
		if err != nil {
			r.Reply(1, err.Error(), nil, nil)
			return
		}
		r.Body = one
	}
	for rest := r.Body; len(rest) > 0; {
		var e message.BatchEntry
		var err error
		e, rest, err = message.DecodeBatchEntry(rest)
		if err != nil {
			r.Reply(1, err.Error(), nil, nil)
			return
		}
		get := func(name string) string { v, _ := message.Property(e.Properties, name); return string(v) }
		batch = append(batch, Sent{
			Topic: get(codec.PropTopic), Payload: string(e.Body), Key: get(codec.PropUniqKey), After: get(codec.PropResentAfter),
			Raw: e, At: now.UnixMilli(), Born: born,
		})
	}
	b.Mu.Lock()
	n := len(b.requests)
	b.requests = append(b.requests, batch)
	b.Mu.Unlock()
	rep := Reply{Append: true}
	if b.Plan != nil {
		rep = b.Plan(n, batch)
	}
	key := r.Fields["b"] + "/" + r.Fields["e"]
	b.Mu.Lock()
	rep = *cmp.Or(b.faults.everySend, &rep)
	offset := len(b.Log[key])
	if rep.Append {
		for _, m := range batch {
			m.Code = rep.Code
			b.Log[key] = append(b.Log[key], m)
		}
	}
	b.Mu.Unlock()
	stored := map[string]string{"msgId": "x", "queueId": r.Fields["e"], "queueOffset": strconv.Itoa(offset)}
	switch {
	case rep.Lost:
		r.Conn.Close()
	case rep.Silent:
	case rep.Delay > 0:
		time.AfterFunc(rep.Delay, func() { r.Reply(rep.Code, rep.Remark, stored, nil) })
	case rep.Append:
		r.Reply(rep.Code, rep.Remark, stored, nil)
	default:
		r.Reply(rep.Code, rep.Remark, nil, nil)
	}
}

func (b *FakeBroker) pull(r *remotingtest.Request, key string) {
	at, _ := strconv.Atoi(r.Fields["queueOffset"])
	limit, _ := strconv.Atoi(r.Fields["maxMsgNums"])
	b.Mu.Lock()
	log, first := b.Log[key], b.first[key]
	b.Mu.Unlock()
	code, next, body := int32(19), at, []byte(nil)
	if at < first {
		code, next = 21, first // PULL_OFFSET_MOVED
	} else if at > len(log) {
		code, next = 21, len(log)
	}
	for i := at; first <= i && i < min(len(log), at+limit); i++ {
		code, next = 0, i+1
		body = log[i].appendStored(body, r.Fields["topic"], i)
	}
	r.Reply(code, "", map[string]string{
		"nextBeginOffset": strconv.Itoa(next), "minOffset": strconv.Itoa(first), "maxOffset": strconv.Itoa(len(log)),
		"suggestWhichBrokerId": "0",
	}, body)
}

// Appended returns the messages in all queues of the broker, one queue after another.
func (b *FakeBroker) Appended() []Sent {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var all []Sent
	for _, key := range slices.Sorted(maps.Keys(b.Log)) {
		all = append(all, b.Log[key]...)
	}
	return all
}

// Requests returns the send requests that the broker has received.
func (b *FakeBroker) Requests() [][]Sent {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	return slices.Clone(b.requests)
}

// Property returns a property of the message.
func (m *Sent) Property(name string) string {
	v, _ := message.Property(m.Raw.Properties, name)
	return string(v)
}

// Properties returns all properties of the message.
func (m *Sent) Properties() map[string]string {
	all := map[string]string{}
	for name, value, rest, ok := message.Next(m.Raw.Properties); ok; name, value, rest, ok = message.Next(rest) {
		all[string(name)] = string(value)
	}
	return all
}

// TruncateQueue truncates queue 0 of topic "t" at the given offset. It then appends n application
// messages whose payloads are the given text, a space, and a number from 0 to n-1. Their store
// times begin at the given time and are one millisecond apart.
func (b *FakeBroker) TruncateQueue(end int, what string, n int, from int64) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	log := b.Log["t/0"][:end:end]
	for i := range n {
		payload := fmt.Sprint(what, " ", i)
		e := message.BatchEntry{Body: []byte(payload), Properties: []byte(codec.PropUniqKey + "\x01" + payload + "\x02")}
		log = append(log, Sent{Payload: payload, Raw: e, At: from + int64(i)})
	}
	b.Log["t/0"] = log
}

// Produce stores a message of an application in queue 0 of a topic.
func (b *FakeBroker) Produce(topic, mqttTopic, payload string) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	e := message.BatchEntry{
		Body: []byte(payload), Properties: []byte(codec.PropUniqKey + "\x01" + payload + "\x02mqttTopic\x01" + mqttTopic + "\x02"),
	}
	b.Log[topic+"/0"] = append(b.Log[topic+"/0"], Sent{Payload: payload, Raw: e, At: time.Now().UnixMilli()})
}

// ServeAt makes the name server list s as the broker's address from now on.
func (b *FakeBroker) ServeAt(s *remotingtest.Server) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Server = s
}

// Payloads returns the payloads of the messages, joined by spaces.
func Payloads(list []Sent) string {
	var all []string
	for _, m := range list {
		all = append(all, m.Payload)
	}
	return strings.Join(all, " ")
}

// StopBroker stops a broker and waits until the client has noticed. Without the wait, a request
// could be written to the dead connection and would have an unknown outcome.
func StopBroker(t *testing.T, client *remoting.Client, b *FakeBroker) {
	t.Helper()
	b.Server.Stop()
	testutil.Eventually(t, "the connection is lost", func() bool {
		_, err := client.MaxOffset(t.Context(), b.Server.Addr(), "t", 0)
		return errors.Is(err, remoting.ErrNotSent)
	})
}

// TooLargeRemark is the remark with which a broker rejects a message that exceeds maxMessageSize or
// has oversized properties.
const TooLargeRemark = "the message is illegal, maybe msg body or properties length not matched. " +
	"msg body length limit 4194304B, msg properties length limit 32KB."
