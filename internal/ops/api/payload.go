package api

import (
	"encoding/base64"
	"encoding/json"
	"errors"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// jsonPayload is the payload of a message to publish, which can be any JSON value.
type jsonPayload struct {
	text   string
	isJSON bool // text is the source of a value other than a string
}

// Schema implements huma.SchemaProvider.
func (*jsonPayload) Schema(huma.Registry) *huma.Schema { return &huma.Schema{} }

// UnmarshalJSON implements json.Unmarshaler. It keeps the source text, because encoding the value
// again would reorder its keys and round its numbers.
func (p *jsonPayload) UnmarshalJSON(b []byte) error {
	if b[0] == '"' || string(b) == "null" {
		*p = jsonPayload{}
		return json.Unmarshal(b, &p.text)
	}
	*p = jsonPayload{text: string(b), isJSON: true}
	return nil
}

func (p *jsonPayload) decode(encoding string) ([]byte, error) {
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
