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

// ConsumerIDs is the client ids of a consumer group's members, as far as this broker knows: none after its restart until the members' next
// heartbeats.
func (c *Client) ConsumerIDs(ctx context.Context, addr, group string) ([]string, error) {
	cmd := command{code: codeConsumerList}
	cmd.str("consumerGroup", group)
	r, err := c.ask(ctx, addr, &cmd)
	var refused *ResponseError
	switch {
	case errors.As(err, &refused) && refused.Code == CodeSystemError && strings.HasPrefix(refused.Remark, "no consumer for this group"):
		return nil, nil // ConsumerManageProcessor has no other way to say that there are none
	case err != nil:
		return nil, fmt.Errorf("members of group %q: %w", group, err)
	}
	var j struct {
		IDs []string `json:"consumerIdList"`
	}
	if err := unmarshal(r.body, &j); err != nil {
		return nil, fmt.Errorf("members of group %q of %s: %w", group, addr, err)
	}
	return j.IDs, nil
}

// LastConsumed is when the last message was stored, by the broker's clock, of those on it that a consumer group has consumed. Zero: the broker has no offset of the
// group, or has these messages no more.
func (c *Client) LastConsumed(ctx context.Context, addr, group string) (time.Time, error) {
	cmd := command{code: codeConsumeStats}
	cmd.str("consumerGroup", group)
	r, err := c.ask(ctx, addr, &cmd)
	if err != nil {
		return time.Time{}, fmt.Errorf("what group %q has consumed: %w", group, err)
	}
	// The keys of class ConsumeStats are objects, {"offsetTable":{{"topic":"t"}:{"lastTimestamp":7}}}, which no JSON decoder takes.
	const field = `"lastTimestamp":`
	var last int64
	for _, rest, ok := bytes.Cut(r.body, []byte(field)); ok; _, rest, ok = bytes.Cut(rest, []byte(field)) {
		digits := rest[:len(rest)-len(bytes.TrimLeft(rest, "0123456789"))]
		ms, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			return time.Time{}, fmt.Errorf("what group %q has consumed, of %s: %w", group, addr, err)
		}
		last = max(last, ms)
	}
	if last == 0 {
		return time.Time{}, nil
	}
	return time.UnixMilli(last), nil
}

// GroupsWithOffsets lists the consumer groups of which a broker has offsets and whose names begin with prefix. The broker answers with all offsets that it has.
func (c *Client) GroupsWithOffsets(ctx context.Context, addr, prefix string) ([]string, error) {
	r, err := c.ask(ctx, addr, &command{code: codeAllOffsets})
	if err != nil {
		return nil, fmt.Errorf("groups with offsets: %w", err)
	}
	return groupsOf(r.body, prefix), nil
}

// groupsOf finds the groups in {"offsetTable":{"topic@group":{0:12}}} and the like: no JSON, since keys are numbers.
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

// Heartbeat is a client with its groups (class HeartbeatData).
type Heartbeat struct {
	ClientID      string
	ProducerGroup string   // "": none
	ConsumerGroup string   // "": none. Brokers with autoCreateSubscriptionGroup create it
	Topics        []string // that the consumer group subscribes to
}

// Heartbeat tells a broker that this client is there, with its groups. The client is bound to the connection of LinkSend: the broker
// forgets it when that is lost, or 120 s after the last heartbeat.
func (c *Client) Heartbeat(ctx context.Context, addr string, h Heartbeat) error {
	body, err := json.Marshal(h.data())
	if err != nil {
		return fmt.Errorf("heartbeat of client %q: %w", h.ClientID, err)
	}
	if _, err := c.ask(ctx, addr, &command{code: codeHeartbeat, body: body}); err != nil {
		return fmt.Errorf("heartbeat of client %q: %w", h.ClientID, err)
	}
	return nil
}

// heartbeatJSON is class HeartbeatData.
type heartbeatJSON struct {
	ClientID  string         `json:"clientID"`
	Producers []producerJSON `json:"producerDataSet"`
	Consumers []consumerJSON `json:"consumerDataSet"`
}

// producerJSON is class ProducerData.
type producerJSON struct {
	Group string `json:"groupName"`
}

// consumerJSON is class ConsumerData.
type consumerJSON struct {
	Group         string             `json:"groupName"`
	Type          string             `json:"consumeType"`
	Model         string             `json:"messageModel"`
	From          string             `json:"consumeFromWhere"`
	Subscriptions []subscriptionJSON `json:"subscriptionDataSet"`
	UnitMode      bool               `json:"unitMode"`
}

// subscriptionJSON is class SubscriptionData.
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
