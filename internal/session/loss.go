package session

import (
	"cmp"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A session that expires, or that another user replaces, loses its backlog without its client
// having asked for that. The node that deletes the session first counts the backlog
// (loss_count.go), because the embedded store may reclaim it right afterwards. It reports the loss
// only if its own deletion is accepted, which a store.Change.Revision limits to one node.

// ReportBacklogLost is the Report.What of such a loss. The report has either the field
// FieldMessages, or FieldAtLeast if the count is incomplete.
const (
	ReportBacklogLost = "backlog lost"
	FieldMessages     = "messages"
	FieldAtLeast      = "atLeast"
)

// replaceSession calls remove, which deletes the session of another user, and reports the backlog
// of that session. remove must fail if another node has changed the session since it was loaded.
func (c *Client) replaceSession(old *store.Session, remove func() error) error {
	why := drop.SessionReplaced
	if c.m.isExpired(old) {
		why = drop.SessionExpired
	}

	lost := c.m.countBacklog(old, connectLimits())
	if err := remove(); err != nil {
		return err
	}
	c.m.groups.Forget(old)
	c.m.reportLoss(lost, why, "newUser", c.principal)
	return nil
}

// connectOver is Store.Connect for a caller that has loaded the stored session, which may be nil.
// The store replaces a session that has expired but has not been swept yet, so connectOver reports
// its backlog. With ch.Yields, it returns store.ErrOvertaken if the session changes in between.
func (m *Manager) connectOver(before *store.Session, ch *store.Change) (*store.Session, error) {
	if before == nil || before.Expiry == 0 || before.ExpiresAt == 0 {
		return m.opts.Store.Connect(ch)
	}
	if m.isExpired(before) {
		return m.connectOverExpired(*ch)
	}

	// The session may still expire before the store decides, by a clock that is not ours.
	old, err := m.opts.Store.Connect(ch)
	if err == nil && old == nil && !ch.Clean && before.ExpiresAt <= m.now()+store.ClockSkew {
		m.reportLoss(m.countBacklog(before, connectLimits()), drop.SessionExpired)
	}
	return old, err
}

func (m *Manager) connectOverExpired(ch store.Change) (*store.Session, error) {
	// Another node may sweep the session at any moment, so it is loaded again after its revision.
	revision, err := m.opts.Store.Revision(ch.Client)
	if err != nil {
		return nil, err
	}
	expired, err := m.opts.Store.Load(ch.Client)
	if err != nil {
		return nil, err
	}
	var lost *backlogLoss
	if expired != nil && m.isExpired(expired) {
		lost = m.countBacklog(expired, connectLimits())
	}
	if lost == nil {
		return m.opts.Store.Connect(&ch)
	}

	ch.Revision = cmp.Or(ch.Revision, revision)
	old, err := m.opts.Store.Connect(&ch)
	switch {
	case ch.Yields && errors.Is(err, store.ErrTakenOver):
		return nil, store.ErrOvertaken
	case err == nil && old == nil:
		m.reportLoss(lost, drop.SessionExpired)
	}
	return old, err
}

// reportLoss records a loss, which may be nil, in the ledger, the log and the events. details are
// further log fields.
func (m *Manager) reportLoss(lost *backlogLoss, why drop.Reason, details ...any) {
	if lost == nil {
		return
	}
	for _, part := range lost.parts {
		m.stats.Dropped.DropMany(part.recipient, &store.Record{Position: noPosition, Topic: part.topic}, part.messages, why)
	}

	fields := []any{FieldMessages, lost.messages}
	if lost.incomplete != nil {
		fields = []any{FieldAtLeast, lost.messages, "err", lost.incomplete}
	}
	if lost.messages > 0 {
		fields = append(fields, "topic", lost.parts[0].topic)
	}
	if lost.group != "" {
		fields = append(fields, "group", lost.group)
	}
	fields = append(append(fields, details...), "hint", why.Remedy())

	args := append([]any{"reason", why.String(), "client", lost.client, "user", lost.principal}, fields...)
	if lost.messages > 0 {
		m.log.Warn(ReportBacklogLost, args...)
	} else { // there may have been no backlog
		m.log.Info(ReportBacklogLost, args...)
	}
	if notify := m.opts.Report; notify != nil {
		fault := &mqtt.Error{Reason: why.String(), LogFields: fields}
		notify(&Report{What: ReportBacklogLost, Client: lost.client, Principal: lost.principal, Error: fault})
	}
}
