package share

import (
	"errors"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A QoS 2 delivery that has started belongs to one session [MQTT-4.8.2-4]. Until that session has
// sent PUBREC or has ended, later messages of the topic would overtake it, so the delivery holds
// its lane. The session may continue on another node, so the group polls its stored state.
//
// A ban with purge also ends the hold, because the operator does not expect the client back. The
// delivery stays with its session, as in an ordinary group, so nothing is lost or sent twice.

// maxFinished limits store.OrderedProgress.Finished. The store keeps its records of any further
// deliveries until all lanes have passed them.
const maxFinished = 1 << 15

type holds struct {
	held     map[store.Position]string // the session of each delivery, or "" if it is not known
	checkDue bool
	finished []store.Position // since the progress was last stored
}

func (d *byTopic) detachLocked(at store.Position, client string) {
	if _, found := d.flights[at]; found {
		d.hold(at, client)
	}
}

func (d *byTopic) hold(at store.Position, client string) {
	if _, held := d.held[at]; !held {
		d.flights[at].lane.held++
	}
	d.held[at] = client
}

// holdStartedLocked holds a lane for a delivery that started on another node or before a restart.
func (d *byTopic) holdStartedLocked(l *lane, at store.Position) {
	d.startFlightLocked(at, flight{lane: l})
	d.hold(at, "")
	d.checkDue = true
	d.g.schedule()
}

func (d *byTopic) tickLocked() {
	if len(d.held) > 0 {
		d.checkDue = true
		d.g.schedule()
	}
}

// checkHolds ends the holds whose sessions no longer wait. Only the task calls it.
func (d *byTopic) checkHolds() {
	d.g.mu.Lock()
	var held map[store.Position]string
	if d.checkDue {
		held, d.checkDue = maps.Clone(d.held), false
	}
	d.g.mu.Unlock()
	if len(held) == 0 {
		return
	}
	waiting, err := d.findUnreceived(slices.Collect(maps.Values(held)))
	if err != nil {
		if !errors.Is(err, store.ErrClosed) {
			d.g.opts.Log.Warn("failed to look up the members of a shared subscription; will retry", "group", d.g.name, "err", err)
		}
		return
	}
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	var awaited string
	for at := range held {
		if _, still := d.held[at]; !still || !d.isCurrentLocked() {
			continue
		}
		if client := waiting[at]; client != "" {
			d.held[at], awaited = client, client
		} else {
			d.g.finishLocked(at)
		}
	}
	if awaited != "" {
		d.g.opts.Log.Warn("an ordered group waits for a member to finish a QoS 2 delivery", "group", d.g.name, "client", awaited,
			"hint", "connect that client, or delete its session")
	}
}

// findUnreceived returns the group's QoS 2 deliveries to the given clients that await PUBREC. An
// empty client ID stands for all stored members. Purged clients are left out.
func (d *byTopic) findUnreceived(clients []string) (map[store.Position]string, error) {
	clients, err := d.resolveClients(clients)
	if err != nil {
		return nil, err
	}

	unreceived := map[store.Position]string{}
	for _, id := range clients {
		s, err := d.g.opts.Store.Load(id)
		if err != nil {
			return nil, err // a partial result would end the holds of the missing clients
		}
		if s == nil || d.g.opts.IsPurged(id, s.Principal) {
			continue
		}
		for _, in := range s.Inflight {
			awaitsPubrec := in.QoS == 2 && !in.Released
			if in.Group == d.g.name && awaitsPubrec {
				unreceived[in.At] = id
			}
		}
	}
	return unreceived, nil
}

// resolveClients replaces the empty client ID with the group's stored members, and removes
// duplicates. A delivery that started on another node or before a restart may belong to any of
// them.
func (d *byTopic) resolveClients(clients []string) ([]string, error) {
	if slices.Contains(clients, "") {
		groups, err := d.g.opts.Store.Groups()
		if err != nil {
			return nil, err
		}
		clients = slices.DeleteFunc(clients, func(id string) bool { return id == "" })
		if i := slices.IndexFunc(groups, func(stored store.Group) bool { return stored.Filter == d.g.name }); i >= 0 {
			clients = append(clients, groups[i].Members...)
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients), nil
}
