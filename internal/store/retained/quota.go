package retained

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
)

// CheckQuota returns an error that wraps store.ErrQuota if retaining m would exceed a limit.
// Concurrent publishes can overshoot the limits.
func (v *View) CheckQuota(m *store.Message) error {
	if len(m.Payload) == 0 {
		return nil
	}
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	return v.quota.Admit(quotaItem(m))
}

// HasRoom is CheckQuota for a message that is certainly within the limits. It does not read the
// database.
func (v *View) HasRoom(m *store.Message) bool {
	return len(m.Payload) == 0 || v.quota.TryAdmit(quotaItem(m))
}

// IsWindowFull is retaindb.Quota.IsWindowFull.
func (v *View) IsWindowFull(user string) bool { return v.quota.IsWindowFull(user) }

func (v *View) initQuota() {
	v.quota = retaindb.Quota{
		Topics: v.opts.MaxTopics, Bytes: v.opts.MaxBytes, Shares: v.opts.Shares,
		DB: v.db, Kind: keyRetained, CountKey: countKey,
		Totals: func() (int64, int64) { return v.stats.Messages.Load(), v.stats.Bytes.Load() },
		Describe: func(r pebble.Reader, value []byte) (retaindb.Item, error) {
			var e entry
			if err := e.decode(value); err != nil {
				return retaindb.Item{}, err
			}
			return e.quotaItem(r)
		},
	}
}

func quotaItem(m *store.Message) retaindb.Item {
	size := int64(len(m.Payload) + len(m.Topic) + len(m.Forward))
	return retaindb.Item{Topic: m.Topic, User: m.Publisher.Holder(), Size: size, Status: retaindb.StatusOf(m)}
}

func (e *entry) quotaItem(r pebble.Reader) (retaindb.Item, error) {
	annotation, err := annotationOf(r, &e.rec.Record)
	by, _ := parseAnnotation(annotation)
	return quotaItem(&store.Message{Topic: e.rec.Topic, Payload: e.rec.Payload, Forward: e.rec.Forward, Publisher: by}), err
}

// charge counts e, which may be nil, n times against its user. Its publisher must be in the view.
func (t *txn) charge(e *entry, n int64) error {
	if e == nil || e.kind() != keyRetained || !t.quota.IsCounting(e.rec.Topic) {
		return nil
	}
	it, err := e.quotaItem(t.Batch())
	t.quota.Count(it, e.size(), n)
	return err
}
