package bridge

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// No Local can hide the bridge's own values from its snapshots. After a restore, those may be newer
// than the values here, which would replace them. Before it compares, the relay therefore reads the
// values of its two-way rules once more, under another client ID.

const (
	maxRecalls     = 5 // attempts
	recallInterval = 5 * time.Second
)

var errSameSession = errors.New("the remote broker may give every client ID the session of the bridge")

// recall is the progress of that reading.
type recall struct {
	values   chan *mqtt.Publish // nil unless an attempt is in progress; closed at its end
	err      error              // written before that
	attempts int
	due      time.Time
	done     bool
}

func (r *relay) awaitsRecall() bool {
	return r.mirror.Doubts(mirror.Restored) && !r.recall.done && r.remote.hasNoLocal() && len(r.twoWayFilters()) > 0
}

// twoWayFilters returns the remote subscriptions that can match a message of the bridge.
func (r *relay) twoWayFilters() (filters []string) {
	for filter := range r.in.subscriptions() {
		if slices.ContainsFunc(r.config.Rules, func(rule Rule) bool {
			_, overlaps := topic.Overlap(strings.Split(filter, "/"), strings.Split(rule.remoteFilter(), "/"))
			return rule.Out && r.config.OutgoingRetain && overlaps
		}) {
			filters = append(filters, filter)
		}
	}
	return filters
}

// recalledValues starts an attempt if one is due. It returns nil unless the values can be used now.
func (r *relay) recalledValues(ctx context.Context) <-chan *mqtt.Publish {
	c := &r.recall
	if !r.isReady() || r.mirror.Phase() != mirror.Comparing || !r.awaitsRecall() || r.now.Before(c.due) {
		return nil
	}
	if c.values == nil {
		config, t, address, filters := *r.config, r.remote.terms, r.address, r.twoWayFilters()
		config.ClientID, config.Notifications, t.private = config.ClientID+"-"+rand.Text()[:6], NotifyNone, false
		config.RemoteIsRocketmqtt = config.RemoteIsRocketmqtt && r.remote.isRocketmqtt
		d, values := &dialer{config: &config, maxPacket: r.Options.MaxPacket, dialTCP: r.Options.Dial}, make(chan *mqtt.Publish)
		c.values = values
		r.workers.Go(func() {
			defer close(values)
			var conn *remote
			conn, c.err = d.connectAside(ctx, address, t)
			if c.err == nil {
				c.err = conn.readRetained(ctx, filters, values)
			}
		})
	}
	return c.values
}

// handleRecalled handles a value, or the end of an attempt if p is nil.
func (r *relay) handleRecalled(p *mqtt.Publish) {
	if c := &r.recall; p == nil {
		c.values, c.attempts, c.due = nil, c.attempts+1, time.Now().Add(recallInterval)
		c.done = c.err == nil || forbidsRecall(c.err) || c.attempts == maxRecalls
		if c.done && c.err != nil {
			r.warnOfRecall(c.err)
		}
		return
	}
	name, mapped := r.in.translate(string(p.Topic))
	t, source := r.topicOf(name)
	if !mapped || source != string(p.Topic) || r.Session.Admit(p, name) != nil || !p.Retain {
		return
	}
	_, here, err := r.inspect(t)
	if sum := valueOf(name, p.Payload); err == nil && r.mirror.Recall(t, sum, here) {
		err = r.Session.RecoverRetained(p, name)
		if err != nil {
			r.mirror.Forget(name)
		}
	}
	if err != nil {
		r.warnOfRecall(err)
	}
}

// forbidsRecall reports whether another attempt would fail in the same way.
func forbidsRecall(err error) bool {
	temporary := []mqtt.ReasonCode{mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.QuotaExceeded, mqtt.ConnectionRateExceeded}
	refusal, refused := errors.AsType[*client.Refusal](err)
	return (refused && !slices.Contains(temporary, refusal.Code)) || errors.Is(err, errSameSession)
}

func (r *relay) warnOfRecall(err error) {
	r.Log.Warn("failed to read back the retained messages of a restored bridge", "bridge", r.config.Name, "err", err)
}

// connectAside opens a clean session beside that of the bridge. Some brokers replace the client ID
// with the user name, so it first makes sure that a clean start deletes no session.
func (d *dialer) connectAside(ctx context.Context, address int, t terms) (*remote, error) {
	c, err := d.connect(ctx, address, t)
	if err != nil || d.config.CleanSession {
		return c, err
	}
	_ = c.nc.Close()
	if c.present {
		return nil, errSameSession
	}
	d.config.CleanSession = true
	return d.connect(ctx, address, t)
}

// readRetained subscribes, passes on the retained messages, and closes the connection. They end
// with the marker or, without one, when two pings in a row have brought none.
func (c *remote) readRetained(ctx context.Context, filters []string, values chan<- *mqtt.Publish) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = c.nc.Close() })
	for i, filter := range filters {
		c.send(&mqtt.Subscribe{PacketID: uint16(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter)}}})
	}
	markerID := uint16(len(filters) + 1)
	if c.isRocketmqtt {
		c.askForMarker(markerID, time.Now())
	}

	for quiet := 0; c.marker.isPending() || (!c.isRocketmqtt && quiet < 2); c.out = nil {
		if quiet > 0 {
			time.Sleep(snapshotGap)
		}
		c.send(wire.Ping{})
		quiet++
		_, err := c.nc.Write(c.out)
		for f := (frame{}); err == nil && f.Type != mqtt.PINGRESP; {
			_ = c.nc.SetDeadline(time.Now().Add(c.timeout))
			f, err = readFrame(c.in, c.limit)
			p, a := new(mqtt.Publish), &mqtt.Suback{Type: mqtt.SUBACK}
			switch {
			case err != nil || f.truncated:
			case f.Type == mqtt.SUBACK && a.Decode(c.version, f.Flags, f.body) == nil && a.PacketID == markerID:
				c.checkMarkerGrant(a)
			case f.Type == mqtt.PUBLISH && p.Decode(c.version, f.Flags, f.body) == nil && !c.marker.receive(p) && p.Retain:
				select {
				case values <- p:
					quiet = 0
				case <-ctx.Done():
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
