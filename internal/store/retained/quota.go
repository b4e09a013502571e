package retained

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
)

// CheckQuota returns an error that wraps store.ErrQuota if retaining m would exceed a limit.
// Records that have not reached the view yet are not counted, so concurrent publishes on any node
// can overshoot the limits.
func (v *View) CheckQuota(m *store.Message) error {
	if len(m.Payload) == 0 {
		return nil
	}
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	return v.quota().Fits(v.db, retaindb.TopicKey(keyRetained, m.Topic), countKey(topic.First(m.Topic)), quotaSize(m), v.stats.Bytes.Load())
}

// HasRoom reports whether m is certainly within the limits. Unlike CheckQuota, it does not read the
// database.
func (v *View) HasRoom(m *store.Message) bool {
	return v.quota().HasRoom(quotaSize(m), v.stats.Messages.Load(), v.stats.Bytes.Load())
}

func (v *View) quota() retaindb.Quota {
	return retaindb.Quota{Topics: v.opts.MaxTopics, Bytes: v.opts.MaxBytes}
}

func quotaSize(m *store.Message) int64 { return int64(len(m.Payload) + len(m.Topic) + len(m.Forward)) }
