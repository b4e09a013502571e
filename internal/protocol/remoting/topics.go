package remoting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// TopicConfig is the configuration of a topic on a broker (class TopicConfig).
type TopicConfig struct {
	Topic       string
	ReadQueues  int32
	WriteQueues int32
	Perm        int32 // PermRead | PermWrite
	// MessageType is the attribute message.type, such as NORMAL, FIFO, DELAY or TRANSACTION. It is
	// empty if the attribute is not set, which means NORMAL. CreateTopic ignores it.
	MessageType string
	// Attributes has all attributes as mqadmin takes them: "+message.type=FIFO,+reserve.time=96".
	// If it is empty, CreateTopic leaves those of an existing topic as they are.
	Attributes string
	Ordered    bool // the flag "order", which is older than the type FIFO
	// SysFlag holds the bits of class TopicSysFlag, and SysFlagMQTT. Routes repeat it.
	SysFlag int32
}

// SysFlagMQTT marks a topic that belongs to MQTT. RocketMQ uses only the two lowest bits of
// topicSysFlag, and keeps the others until the topic is updated or deleted.
const SysFlagMQTT int32 = 1 << 24

// topicConfigJSON is the wire format of class TopicConfig.
type topicConfigJSON struct {
	Topic string `json:"topicName"`
	Read  int32  `json:"readQueueNums"`
	Write int32  `json:"writeQueueNums"`
	Perm  int32  `json:"perm"`
	Order bool   `json:"order"`
	Flag  int32  `json:"topicSysFlag"`

	Attributes map[string]string `json:"attributes"` // since 5.0
}

func (j topicConfigJSON) config() TopicConfig {
	var attributes []string
	for key, value := range j.Attributes {
		attributes = append(attributes, "+"+key+"="+value)
	}
	slices.Sort(attributes)
	return TopicConfig{
		Topic: j.Topic, ReadQueues: j.Read, WriteQueues: j.Write, Perm: j.Perm, SysFlag: j.Flag,
		MessageType: j.Attributes["message.type"], Attributes: strings.Join(attributes, ","), Ordered: j.Order,
	}
}

// CreateTopic creates a topic on a broker. If the topic exists, CreateTopic CHANGES it, and
// reducing the number of queues makes messages unreadable, so check with TopicConfig first. A Perm
// of 0 means read and write.
func (c *Client) CreateTopic(ctx context.Context, addr string, t TopicConfig) error {
	if t.Perm == 0 {
		t.Perm = PermRead | PermWrite
	}
	return c.putTopic(ctx, addr, t, false)
}

// AddSysFlag sets a bit in the SysFlag of a topic on a broker, and leaves its other settings as
// they are. That takes the right to create the topic. Options.Refused is not told of a refusal.
func (c *Client) AddSysFlag(ctx context.Context, addr, topic string, flag int32) error {
	t, err := c.TopicConfig(ctx, addr, topic)
	if err != nil || t.SysFlag&flag == flag {
		return err
	}
	t.Topic = topic   // without the namespace
	t.Attributes = "" // A broker refuses an update that repeats an immutable attribute.
	t.SysFlag |= flag
	return c.putTopic(ctx, addr, t, true)
}

// DeniesNewTopics reports whether a broker's access control keeps the account from creating topics
// of any name. It asks for a topic with an invalid name, which a broker rejects only after it has
// checked the account's rights. A refusal is not passed to Options.Refused.
func (c *Client) DeniesNewTopics(ctx context.Context, addr string) bool {
	err := c.putTopic(ctx, addr, TopicConfig{Topic: "rocketmqtt?probe", ReadQueues: 1, WriteQueues: 1, Perm: PermRead}, true)
	refused, answered := errors.AsType[*ResponseError](err)
	if !answered {
		return false
	}
	denied, _ := refused.Denied()
	return denied.Permission != ""
}

func (c *Client) putTopic(ctx context.Context, addr string, t TopicConfig, isQuiet bool) error {
	cmd := command{code: codeCreateTopic, isQuiet: isQuiet}
	cmd.str("topic", t.Topic)
	cmd.str("defaultTopic", "TBW102") // required, but ignored by the broker
	cmd.num("readQueueNums", int64(t.ReadQueues))
	cmd.num("writeQueueNums", int64(t.WriteQueues))
	cmd.num("perm", int64(t.Perm))
	cmd.str("topicFilterType", "SINGLE_TAG")
	cmd.num("topicSysFlag", int64(t.SysFlag))
	cmd.boolean("order", t.Ordered)
	cmd.str("attributes", t.Attributes)
	_, err := c.invoke(ctx, addr, &cmd)
	return wrapTopic("create", t.Topic, err)
}

// TopicConfig returns the configuration of a topic on a broker, or ErrNotFound if the broker does
// not have the topic. Brokers before 5.0 do not support this request, so for them it fetches all
// topics.
func (c *Client) TopicConfig(ctx context.Context, addr, topic string) (TopicConfig, error) {
	cmd := command{code: codeTopicConfig}
	cmd.str("topic", topic)
	r, err := c.invoke(ctx, addr, &cmd)
	var refused *ResponseError
	switch {
	case err == nil:
		var j topicConfigJSON
		err = unmarshal(r.body, &j)
		return j.config(), wrapTopic("config", topic, err)
	case errors.As(err, &refused) && refused.Code == CodeTopicNotExist:
		return TopicConfig{}, wrapTopic("config", topic, fmt.Errorf("%w: %w", ErrNotFound, err))
	case errors.As(err, &refused) && refused.Code == CodeNotSupported:
		return c.topicConfigOfAll(ctx, addr, topic)
	}
	return TopicConfig{}, wrapTopic("config", topic, err)
}

func (c *Client) topicConfigOfAll(ctx context.Context, addr, topic string) (TopicConfig, error) {
	all, err := c.TopicConfigs(ctx, addr)
	if err != nil {
		return TopicConfig{}, wrapTopic("config", topic, err)
	}
	t, ok := all[c.FullName(topic)]
	if !ok {
		return TopicConfig{}, wrapTopic("config", topic, ErrNotFound)
	}
	return t, nil
}

// TopicConfigs returns the configurations of all topics on a broker by name, including system
// topics. The JSON response may be large.
func (c *Client) TopicConfigs(ctx context.Context, addr string) (map[string]TopicConfig, error) {
	r, err := c.invoke(ctx, addr, &command{code: codeAllTopicConfig})
	if err != nil {
		return nil, fmt.Errorf("configs of all topics: %w", err)
	}
	var j struct {
		Table map[string]topicConfigJSON `json:"topicConfigTable"`
	}
	if err := unmarshal(r.body, &j); err != nil {
		return nil, fmt.Errorf("configs of all topics from %s: %w", addr, err)
	}
	out := make(map[string]TopicConfig, len(j.Table))
	for name, t := range j.Table {
		out[name] = t.config()
	}
	return out, nil
}

func wrapTopic(what, topic string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s of topic %q: %w", what, topic, err)
}
