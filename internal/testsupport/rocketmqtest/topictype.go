package rocketmqtest

import (
	"context"
	"fmt"
)

const createTopic = 17 // RequestCode.UPDATE_AND_CREATE_TOPIC

// CreateTyped makes a topic of one queue on a broker of 5.x, for messages of one type: NORMAL, FIFO, DELAY, TRANSACTION. Of a topic that exists it changes the type.
func (b *Broker) CreateTyped(topic, messageType string) error {
	fields := map[string]string{
		"topic": topic, "defaultTopic": "TBW102", "readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "topicFilterType": "SINGLE_TAG", "topicSysFlag": "0",
		"order": "false", "attributes": "+message.type=" + messageType,
	}
	if b.c.opts.ACL != nil {
		signed(fields, nil, b.c.opts.ACL)
	}
	a, err := b.c.ask(context.Background(), b.Addr, createTopic, fields, nil)
	if err == nil && a.Code != 0 {
		err = fmt.Errorf("%s answered %d to the creation of topic %s: %s", b.Name, a.Code, topic, a.Remark)
	}
	return err
}
