//go:build linux && long

package life

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// A site is a standalone broker or a cluster, with the clients that stay for the whole test.
type site struct {
	w       *world
	name    string
	nodes   []*process
	backEnd *client
}

// connectBackEnd connects the clients whose connections and groups live as long as the nodes. Only
// the first node gets a filter with a leading wildcard, which changes how it consumes topics.
func (s *site) connectBackEnd() {
	s.backEnd = s.nodes[0].connect("back-end", mqtttest.Persistent)
	s.backEnd.subscribe("+/+/status", "bridged/#")
	for i, p := range s.nodes {
		p.connect(fmt.Sprint("worker-", i), mqtttest.Persistent).subscribe(permanentGroups...)
	}
}

var permanentGroups = []string{"$share/workers/fleet/+/data", "$share/ordered/fleet/+/data"}

// A device lives for one lifetime, and uses names that no other device uses.
type device struct {
	*site
	id          string
	home, other *process // the same node if the site is standalone
}

// roles are the ways in which a device spends its life.
var roles = []func(*device){
	(*device).report, (*device).sleep, (*device).abandon, (*device).work, (*device).serve, (*device).roam, (*device).getBanned,
}

// payloads must each arrive in every lifetime, as proof that the fleet has used the feature.
var payloads = []string{"data", "will", "delayed", "job", "command", "request", "state of gateway", "state of cluster", "webhook"}

// live runs one generation of devices, until all of them have left for good.
func (s *site) live(generation int) {
	var devices sync.WaitGroup
	var filters []string
	for i := range s.w.perRole * len(roles) {
		d := &device{s, fmt.Sprintf("%s-%02d-%04d", s.name, generation, i), s.nodes[i%len(s.nodes)], s.nodes[(i+1)%len(s.nodes)]}
		devices.Go(func() {
			time.Sleep(s.w.lifetime / 10 * time.Duration(i/len(roles)) / time.Duration(s.w.perRole))
			roles[i%len(roles)](d)
		})
		if i%len(roles) == 0 {
			filters = append(filters, d.topic("data"), "$share/"+d.id+"/"+d.topic("data"), "unused-"+d.id+"/#")
			s.backEnd.publish(d.topic("config"), "config", 2)
		}
	}
	defer devices.Wait()
	s.backEnd.subscribe(filters...)
	s.pause()
	s.backEnd.unsubscribe(filters...)
	s.fillCaches(generation)
}

// fillCaches publishes to so many long topics that the topic tree, the memtable of the topic index
// and the caches of messages reach their limits during the warm-up.
func (s *site) fillCaches(generation int) {
	const bursts, perBurst = 10, 70
	for i := range bursts {
		var burst []wire.Packet
		for j := range perBurst {
			topic := "fleet" + strings.Repeat(fmt.Sprintf("/%020d-%020d-%020d", generation, i, j), 15)
			burst = append(burst, &mqtt.Publish{Topic: []byte(topic), QoS: 1, PacketID: s.backEnd.nextID()})
		}
		s.backEnd.call("publish a burst", burst...)
	}
}

func (s *site) pause() { time.Sleep(s.w.lifetime / 10) }

func (d *device) topic(name string) string { return "fleet/" + d.id + "/" + name }

func (d *device) will(p *mqtt.Connect) {
	p.HasWill, p.Will = true, mqtt.Will{
		Topic: []byte(d.topic("status")), Payload: []byte("will"), QoS: 1, Retain: true,
		Delay: d.w.seconds() / 5, HasMessageExpiry: true, MessageExpiry: d.w.seconds(),
	}
}

// command publishes to the device through the API.
func (d *device) command(qos int) {
	d.other.api("POST", "/publish", `{"topic":%q,"payload":"command","qos":%d,"receipt":true}`, d.topic("cmd"), qos)
}

// report is a sensor with a clean session, whose retained messages expire or are deleted.
func (d *device) report() {
	c := d.home.connect(d.id, d.will)
	for qos := range byte(3) {
		c.publish(d.topic("data"), "data", qos)
		c.publish(fmt.Sprintf("$delayed/%d/%s", d.w.seconds()/5, d.topic("status")), "delayed", qos)
	}
	for _, prefix := range []string{d.id, "bridged/" + d.id} {
		c.retain(prefix+"/expires", "state of "+d.name, d.w.seconds())
		c.retain(prefix+"/deleted", "state of "+d.name, 0)
		d.pause()
		c.retain(prefix+"/deleted", "", 0)
	}
	c.vanish()
}

// sleep is an MQTT 3 device that catches up once, and then lets its session expire with a backlog.
func (d *device) sleep() {
	c := d.home.connect(d.id, mqtttest.V311, mqtttest.Persistent)
	c.subscribe(d.topic("cmd"), d.id+"/+/cmd")
	c.disconnect()
	d.command(1)
	d.pause()
	c = d.other.connect(d.id, mqtttest.V311, mqtttest.Persistent)
	c.publish(d.id+"/self/cmd", "data", 2)
	d.pause()
	c.disconnect()
	d.command(2)
}

// abandon leaves QoS flows unfinished in both directions, also as a member of groups.
func (d *device) abandon() {
	c := d.home.connect(d.id, mqtttest.Persistent, d.will)
	c.stalled.Store(true)
	c.subscribe(d.topic("cmd"), "$share/"+d.id+"/"+d.topic("job"), "$share/ordered/"+d.topic("job"))
	c.subscribe(permanentGroups...)
	for _, name := range []string{"cmd", "job", "data"} {
		c.publish(d.topic(name), "data", 1)
		c.publish(d.topic(name), "data", 2)
	}
	d.pause()
	c.vanish()
}

// work is a pair of workers with groups of their own.
func (d *device) work() {
	groups := []string{"$share/" + d.id + "/" + d.topic("job/#"), "$share/ordered/" + d.id + "/job/#"}
	first, second := d.home.connect(d.id, mqtttest.Persistent), d.other.connect(d.id+"-second")
	first.subscribe(groups...)
	second.subscribe(groups...)
	for qos := range byte(3) {
		first.publish(d.topic(fmt.Sprint("job/", qos)), "job", qos)
		second.publish(fmt.Sprint(d.id, "/job/", qos), "job", qos)
	}
	d.pause()
	first.unsubscribe(groups[0])
	first.disconnect()
	second.vanish()
}

// serve answers a request. An operator on the other node then looks at it, disconnects it, and
// deletes its session.
func (d *device) serve() {
	c := d.home.connect(d.id, mqtttest.Persistent)
	c.subscribe(d.topic("rpc"))
	d.other.api("POST", "/request", `{"topic":%q,"payload":"request","timeout":60,"responseTopic":"reply-%s/{id}"}`,
		d.topic("rpc"), d.id)
	d.other.api("GET", "/client?id="+d.id, "")
	d.other.api("GET", "/explain?client="+d.id+"&topic="+d.topic("rpc"), "")
	d.other.api("POST", "/client/disconnect", `{"id":%q}`, d.id)
	d.home.connect(d.id, mqtttest.Persistent)
	d.other.api("DELETE", "/client?id="+d.id, "")
}

// roam reconnects before its old connections have ended, and finally starts a clean session.
func (d *device) roam() {
	d.home.connect(d.id, mqtttest.Persistent, d.will).subscribe(d.topic("cmd"), permanentGroups[0])
	d.home.connect(d.id, mqtttest.Persistent, d.will)
	d.other.connect(d.id, mqtttest.Persistent, d.will).publish(d.topic("data"), "data", 2)
	d.pause()
	d.home.connect(d.id).disconnect()
}

// getBanned is banned for a while, and tries to return.
func (d *device) getBanned() {
	d.home.connect(d.id, mqtttest.Persistent, d.will).retain(d.topic("state"), "data", 0)
	d.other.api("POST", "/bans", `{"kind":"user","value":"user-%s","seconds":%d}`, d.id, d.w.seconds())
	d.home.api("POST", "/bans", `{"kind":"client","value":%q,"seconds":%d,"purge":true}`, d.id, d.w.seconds())
	if _, err := d.home.tryConnect(d.id); !mqtttest.IsRefused(err, mqtt.Banned) {
		d.w.t.Errorf("%s is banned, but CONNECT returned %v", d.id, err)
	}
	d.other.api("DELETE", "/bans?kind=user&value=user-"+d.id, "")
}
