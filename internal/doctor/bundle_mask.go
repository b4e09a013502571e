package doctor

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// The node and package config never show a secret key. A bundle goes to strangers, so it also hides
// values that an operator may see, but that some services use as a credential.

// maskURLs keeps only the scheme and the host of each URL in text, and the path of doctor's own
// health check.
func maskURLs(text string) string { return redact.MaskPaths(text, "/readyz") }

// maskSetting hides account names, because some brokers take a token as the user name.
func maskSetting(key, value string) string {
	if value != "" && (strings.HasSuffix(key, "username") || strings.HasSuffix(key, "AccessKey")) {
		return redact.Mask
	}
	return maskURLs(value)
}

// maskJSON masks a response of the API, and indents it.
func maskJSON(text []byte) ([]byte, error) {
	var value any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		return nil, err
	}
	return json.MarshalIndent(maskValue(value), "", "  ")
}

func maskValue(value any) any {
	switch v := value.(type) {
	case string:
		return maskURLs(v)
	case []any:
		for i := range v {
			v[i] = maskValue(v[i])
		}
	case map[string]any:
		delete(v, "response") // a webhook's server may echo a payload or a header
		key, _ := v["key"].(string)
		if setting, ok := v["value"].(string); ok {
			v["value"] = maskSetting(key, setting)
		}
		for name := range v {
			v[name] = maskValue(v[name])
		}
	}
	return value
}
