package remoting

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ConsumerIDs returns the client IDs of the consumer group members that are registered with the
// broker at addr. After the broker restarts, the list is empty until the members send their next
// heartbeats.
func (c *Client) ConsumerIDs(ctx context.Context, addr, group string) ([]string, error) {
	cmd := command{code: codeConsumerList}
	cmd.str("consumerGroup", group)
	r, err := c.invoke(ctx, addr, &cmd)
	var refused *ResponseError
	switch {
	case errors.As(err, &refused) && refused.Code == CodeSystemError && strings.HasPrefix(refused.Remark, "no consumer for this group"):
		return nil, nil // ConsumerManageProcessor reports an empty group as an error.
	case err != nil:
		return nil, fmt.Errorf("members of group %q: %w", group, err)
	}
	var j struct {
		IDs []string `json:"consumerIdList"`
	}
	if err := unmarshal(r.body, &j); err != nil {
		return nil, fmt.Errorf("members of group %q from %s: %w", group, addr, err)
	}
	return j.IDs, nil
}

// LastConsumed returns the store timestamp of the newest message that a consumer group has consumed
// on a broker. The timestamp is from the broker's clock. It returns the zero time if the broker has
// no offset for the group, or no longer has the consumed messages.
func (c *Client) LastConsumed(ctx context.Context, addr, group string) (time.Time, error) {
	cmd := command{code: codeConsumeStats}
	cmd.str("consumerGroup", group)
	r, err := c.invoke(ctx, addr, &cmd)
	if err != nil {
		return time.Time{}, fmt.Errorf("consume stats of group %q: %w", group, err)
	}
	// ConsumeStats uses objects as keys, as in {"offsetTable":{{"topic":"t"}:{"lastTimestamp":7}}}.
	// No JSON decoder accepts that, so search the text instead.
	const field = `"lastTimestamp":`
	var last int64
	for _, rest, ok := bytes.Cut(r.body, []byte(field)); ok; _, rest, ok = bytes.Cut(rest, []byte(field)) {
		digits := rest[:len(rest)-len(bytes.TrimLeft(rest, "0123456789"))]
		ms, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			return time.Time{}, fmt.Errorf("consume stats of group %q from %s: %w", group, addr, err)
		}
		last = max(last, ms)
	}
	if last == 0 {
		return time.Time{}, nil
	}
	return time.UnixMilli(last), nil
}

// GroupsWithOffsets lists the consumer groups that have offsets on a broker and whose names start
// with prefix. The broker's response contains all of its offsets, regardless of the prefix.
func (c *Client) GroupsWithOffsets(ctx context.Context, addr, prefix string) ([]string, error) {
	r, err := c.invoke(ctx, addr, &command{code: codeAllOffsets})
	if err != nil {
		return nil, fmt.Errorf("groups with offsets: %w", err)
	}
	return groupsOf(r.body, prefix), nil
}

// groupsOf extracts the group names from a body such as {"offsetTable":{"topic@group":{0:12}}}.
// That is not valid JSON, because it has numeric keys.
func groupsOf(body []byte, prefix string) (groups []string) {
	seen := map[string]bool{}
	for len(body) > 0 {
		from := bytes.IndexByte(body, '"') + 1
		if from == 0 {
			break
		}
		end := from
		for end < len(body) && body[end] != '"' {
			if body[end] == '\\' {
				end++
			}
			end++
		}
		name := string(body[from:min(end, len(body))])
		body = body[min(end+1, len(body)):]
		at := strings.LastIndex(name, "@"+prefix)
		if at < 0 || seen[name[at+1:]] {
			continue
		}
		seen[name[at+1:]] = true
		groups = append(groups, name[at+1:])
	}
	return groups
}

// Heartbeat describes a client and its groups (class HeartbeatData).
type Heartbeat struct {
	ClientID      string
	ProducerGroup string   // optional
	ConsumerGroup string   // optional; brokers with autoCreateSubscriptionGroup create it
	Topics        []string // topics that the consumer group subscribes to
}

// Heartbeat registers this client and its groups with a broker. The registration is tied to the
// LinkSend connection. The broker removes it when that connection is lost, or 120 s after the last
// heartbeat.
func (c *Client) Heartbeat(ctx context.Context, addr string, h Heartbeat) error {
	body, err := json.Marshal(h.data())
	if err != nil {
		return fmt.Errorf("heartbeat of client %q: %w", h.ClientID, err)
	}
	if _, err := c.invoke(ctx, addr, &command{code: codeHeartbeat, body: body}); err != nil {
		return fmt.Errorf("heartbeat of client %q: %w", h.ClientID, err)
	}
	return nil
}

// heartbeatJSON corresponds to class HeartbeatData.
type heartbeatJSON struct {
	ClientID  string         `json:"clientID"`
	Producers []producerJSON `json:"producerDataSet"`
	Consumers []consumerJSON `json:"consumerDataSet"`
}

// producerJSON corresponds to class ProducerData.
type producerJSON struct {
	Group string `json:"groupName"`
}

// consumerJSON corresponds to class ConsumerData.
type consumerJSON struct {
	Group         string             `json:"groupName"`
	Type          string             `json:"consumeType"`
	Model         string             `json:"messageModel"`
	From          string             `json:"consumeFromWhere"`
	Subscriptions []subscriptionJSON `json:"subscriptionDataSet"`
	UnitMode      bool               `json:"unitMode"`
}

// subscriptionJSON corresponds to class SubscriptionData.
type subscriptionJSON struct {
	Topic          string   `json:"topic"`
	Expression     string   `json:"subString"`
	ExpressionType string   `json:"expressionType"`
	Version        int64    `json:"subVersion"`
	Tags           []string `json:"tagsSet"`
	Codes          []int32  `json:"codeSet"`
}

func (h Heartbeat) data() heartbeatJSON {
	j := heartbeatJSON{ClientID: h.ClientID, Producers: []producerJSON{}, Consumers: []consumerJSON{}}
	if h.ProducerGroup != "" {
		j.Producers = append(j.Producers, producerJSON{h.ProducerGroup})
	}
	if h.ConsumerGroup == "" {
		return j
	}
	consumer := consumerJSON{
		Group: h.ConsumerGroup, Type: "CONSUME_ACTIVELY", Model: "CLUSTERING", From: "CONSUME_FROM_LAST_OFFSET",
		Subscriptions: []subscriptionJSON{},
	}
	for _, t := range h.Topics {
		consumer.Subscriptions = append(consumer.Subscriptions, subscriptionJSON{
			Topic: t, Expression: "*", ExpressionType: "TAG", Tags: []string{}, Codes: []int32{},
		})
	}
	j.Consumers = append(j.Consumers, consumer)
	return j
}
