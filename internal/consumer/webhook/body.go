package webhook

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// postBody is the JSON form of a message. Its fields have the names that EMQX uses.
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

// idBytes is the length of an ID before it is written in hexadecimal.
const idBytes = 16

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

// identify returns an ID that is the same on every node and after a restart. The position is not
// enough, because a store that was replaced or restored uses the same offsets again.
func identify(p *consumer.Message) string {
	if p.ID != "" {
		return p.ID
	}
	// The embedded log has the single queue 0, so the store time takes its place. On RocketMQ that
	// time is not stable, because the retained copy of a message has its own.
	parts := [...]uint64{
		cmp.Or(uint64(p.Queue), uint64(p.Order.Time)), uint64(p.Offset), xxhash.Sum64String(p.Topic), xxhash.Sum64(p.Payload),
	}
	if p.Offset < 0 {
		parts[0], parts[1] = rand.Uint64(), rand.Uint64()
	}
	b := make([]byte, 0, 8*len(parts))
	for _, part := range parts {
		b = binary.BigEndian.AppendUint64(b, part)
	}
	sum := sha256.Sum256(b)
	p.ID = hex.EncodeToString(sum[:idBytes])
	return p.ID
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
