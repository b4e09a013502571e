package retained

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
)

// Fits says whether the limits allow m to be retained; else the error is a store.ErrQuota. What is on its way to the view, from any node, is not counted yet,
// so they may be exceeded by what publishers have under way at one moment.
func (v *View) Fits(m *store.Message) error {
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

// HasRoom reports whether m fits for certain. It reads nothing.
func (v *View) HasRoom(m *store.Message) bool {
	return v.quota().HasRoom(quotaSize(m), v.stats.Messages.Load(), v.stats.Bytes.Load())
}

func (v *View) quota() retaindb.Quota {
	return retaindb.Quota{Topics: v.opts.MaxTopics, Bytes: v.opts.MaxBytes}
}

func quotaSize(m *store.Message) int64 { return int64(len(m.Payload) + len(m.Topic) + len(m.Forward)) }
