package rocketmqtest

import (
	"context"
	"fmt"
)

const (
	putKV                = 100 // RequestCode.PUT_KV_CONFIG
	deleteTopicInBroker  = 215 // RequestCode.DELETE_TOPIC_IN_BROKER
	deleteTopicInNamesrv = 216 // RequestCode.DELETE_TOPIC_IN_NAMESRV
)

// PutKV writes a key to the name server.
func (c *Cluster) PutKV(ctx context.Context, namespace, key, value string) error {
	return c.command(ctx, c.Namesrv(), putKV, map[string]string{"namespace": namespace, "key": key, "value": value})
}

// DeleteTopic deletes a topic from the broker, and its route from the name server.
func (b *Broker) DeleteTopic(ctx context.Context, topic string) error {
	fields := map[string]string{"topic": topic}
	if err := b.c.command(ctx, b.Addr, deleteTopicInBroker, fields); err != nil {
		return err
	}
	return b.c.command(ctx, b.c.Namesrv(), deleteTopicInNamesrv, fields)
}

// command sends a request that must succeed, and whose response has no content.
func (c *Cluster) command(ctx context.Context, addr string, code int, fields map[string]string) error {
	a, err := c.request(ctx, addr, code, fields, nil)
	if err == nil && a.Code != 0 {
		err = fmt.Errorf("%s answered request %d with code %d: %s", addr, code, a.Code, a.Remark)
	}
	return err
}
