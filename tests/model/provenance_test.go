package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// With "world provenance", every MQTT 5 client of the local broker asks for publishers, every
// publisher claims to be someone else, and messages on RocketMQ get tags and keys.

func (g *generator) addProvenance() {
	for i, s := range g.script {
		if s.verb() == "world" {
			g.script[i] = append(s, "provenance")
		}
	}
}

func (h *history) provenanceSettings() []string {
	if !h.setup.has("provenance") {
		return nil
	}
	return []string{"showPublishersTo=*", "tagRules=+/1 tag=in-${1} key=${clientid}"}
}

func (h *history) asksForPublishers(d *device) bool {
	return h.setup.has("provenance") && d.version == mqtt.V5 && d.site == h.sites[0]
}

func (h *history) forgedProperties() []mqtt.UserProperty {
	if !h.setup.has("provenance") {
		return nil
	}
	return []mqtt.UserProperty{{Key: []byte("rocketmqtt-client"), Value: []byte("forged")}}
}

// provenance is what the user properties of a delivery say.
type provenance struct {
	names  string  // the client ID and the user, each followed by a space
	stored instant // or never
}

func (w *world) provenanceOf(p *mqtt.Publish) provenance {
	got := provenance{stored: never}
	for _, u := range p.User {
		switch string(u.Key) {
		case "rocketmqtt-client", "rocketmqtt-user":
			got.names += string(u.Value) + " "
		case "rocketmqtt-time":
			t, err := time.Parse(time.RFC3339, string(u.Value))
			w.must("parse rocketmqtt-time", err)
			got.stored = w.instantOf(t)
		}
	}
	return got
}

// checkProvenance follows "Who published a message" in docs/guides/publishers.md.
func (o *oracle) checkProvenance(s *session) {
	if !o.asksForPublishers(s.device) {
		return
	}
	site := s.device.site
	for _, d := range s.deliveries {
		m := d.message
		isRight := slices.ContainsFunc(m.users, func(user string) bool { return d.names == strings.TrimSpace(m.from.name+" "+user)+" " })
		if m.users == nil {
			isRight = d.names == strings.TrimPrefix(fmt.Sprintf("%[1]s %[1]s ", m.from.name), "operator operator ")
		}
		imported := site.migrations.overlaps(span{m.sent.from, d.sent.to})
		// The option ends with its subscription, although deliveries that have started continue.
		ended := len(where(d.routes, func(sub *subscription) bool { return sub.certain.to <= d.sent.to })) > 0
		replaced := d.retained && site.clustered && len(where(o.messages, func(n *message) bool {
			return n != m && n.retain && n.topic == m.topic && n.publishedAt(site).overlaps(d.sent)
		})) > 0
		switch {
		case strings.Contains(d.names, "forged"):
			o.report("forged publisher delivered", "%s received %v from %q", s.device.name, m, d.names)
		case d.names == "" && ((ended && d.stored == never) || replaced):
		case m.from.site == site && !m.recurs && !isRight:
			o.report("wrong publisher delivered", "%s received %v from %q", s.device.name, m, d.names)
		case !imported && !m.publishedAt(site).widen(time.Second).overlaps(at(d.stored)):
			o.report("wrong store time", "%s received %v with the time %v", s.device.name, m, d.stored)
		}
	}
}

// auditTags checks what a RocketMQ consumer would see.
func (b *broker) auditTags() {
	if !b.clustered || !b.w.setup.has("provenance") {
		return
	}
	for _, fake := range b.rocketmq.cluster.Brokers {
		for _, m := range fake.Appended() {
			tag, keys := "MQTT_COMMON", ""
			level, leaf, _ := strings.Cut(m.Property("originMqttTopic"), "/")
			if leaf == "1" {
				tag, keys = "in-"+level, m.Property("clientId")
			}
			if len(level) == 1 && (m.Property("TAGS") != tag || m.Property("KEYS") != keys) {
				b.w.abort("wrong tag or keys", "%q", m.Properties())
			}
		}
	}
}
