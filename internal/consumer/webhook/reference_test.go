package webhook

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// This file defines the released JSON format with encoding/json, as a reference for the encoder.

type postBody struct {
	ID       string `json:"id"`
	Event    string `json:"event"`
	ClientID string `json:"clientid"`
	Username string `json:"username"`
	Topic    string `json:"topic"`
	QoS      byte   `json:"qos"`
	Flags    struct {
		Retain bool `json:"retain"`
	} `json:"flags"`
	Payload    string          `json:"payload"`
	Encoding   string          `json:"payload_encoding"`
	Timestamp  int64           `json:"timestamp"`
	ReceivedAt int64           `json:"publish_received_at"`
	Properties *postProperties `json:"pub_props,omitempty"`
}

type postProperties struct {
	PayloadFormat   byte              `json:"Payload-Format-Indicator,omitempty"`
	ContentType     string            `json:"Content-Type,omitempty"`
	ResponseTopic   string            `json:"Response-Topic,omitempty"`
	CorrelationData []byte            `json:"Correlation-Data,omitempty"`
	User            map[string]string `json:"User-Property,omitempty"`
	UserPairs       []userPair        `json:"User-Property-Pairs,omitempty"`
}

type userPair struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// encodePosts returns the ID and the body of a request. Unless asArray is set, there must be
// exactly one message.
func encodePosts(posts []*consumer.Message, asArray bool) (id string, body []byte) {
	all, ids := make([]postBody, len(posts)), sha256.New()
	for i, p := range posts {
		all[i] = bodyOf(p)
		ids.Write([]byte(all[i].ID))
	}
	// Marshal cannot fail for these types.
	if asArray {
		body, _ = json.Marshal(all)
		return hex.EncodeToString(ids.Sum(nil)[:idBytes]), body
	}
	body, _ = json.Marshal(&all[0])
	return all[0].ID, body
}

func bodyOf(p *consumer.Message) postBody {
	b := postBody{
		ID: identify(p), Event: "message.publish", ClientID: p.Publisher.Client, Username: p.Publisher.User,
		Topic: p.Topic, QoS: p.QoS, Timestamp: p.StoredAt, ReceivedAt: p.StoredAt, Properties: propertiesOf(p.Forward),
	}
	b.Flags.Retain = p.Retain
	if utf8.Valid(p.Payload) {
		b.Payload, b.Encoding = string(p.Payload), "plain"
	} else {
		b.Payload, b.Encoding = base64.StdEncoding.EncodeToString(p.Payload), "base64"
	}
	return b
}

func propertiesOf(forward []byte) *postProperties {
	var p mqtt.Properties
	if len(forward) == 0 || p.Decode(forward) != nil {
		return nil
	}
	out := &postProperties{
		PayloadFormat: p.PayloadFormat, ContentType: string(p.ContentType), ResponseTopic: string(p.ResponseTopic),
		CorrelationData: p.CorrelationData, User: map[string]string{},
	}
	for _, u := range p.User {
		pair := userPair{string(u.Key), string(u.Value)}
		out.User[pair.Key], out.UserPairs = pair.Value, append(out.UserPairs, pair)
	}
	return out
}
