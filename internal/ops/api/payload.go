package api

import (
	"encoding/base64"
	"encoding/json"
	"errors"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Payload is the payload of a message to publish, which can be any JSON value.
type Payload struct {
	text   string
	isJSON bool // text is the source of a value other than a string
}

// StringPayload returns a Payload that is sent as a JSON string.
func StringPayload(text string) Payload { return Payload{text: text} }

// Schema implements huma.SchemaProvider.
func (*Payload) Schema(huma.Registry) *huma.Schema { return &huma.Schema{} }

// MarshalJSON implements json.Marshaler.
func (p Payload) MarshalJSON() ([]byte, error) {
	if p.isJSON {
		return []byte(p.text), nil
	}
	return json.Marshal(p.text)
}

// UnmarshalJSON implements json.Unmarshaler. It keeps the source text, because encoding the value
// again would reorder its keys and round its numbers.
func (p *Payload) UnmarshalJSON(b []byte) error {
	if b[0] == '"' || string(b) == "null" {
		*p = Payload{}
		return json.Unmarshal(b, &p.text)
	}
	*p = Payload{text: string(b), isJSON: true}
	return nil
}

func (p *Payload) decode(encoding string) ([]byte, error) {
	if encoding != "base64" {
		return []byte(p.text), nil
	}
	b, err := base64.StdEncoding.DecodeString(p.text)
	if p.isJSON {
		err = errors.New("it is not a string")
	}
	if err != nil {
		return nil, &admin.Error{
			Kind: admin.Invalid, Title: "the payload is not valid Base64", Detail: err.Error(),
			Hint: "use standard Base64, or omit encoding to send the payload as text",
		}
	}
	return b, nil
}
