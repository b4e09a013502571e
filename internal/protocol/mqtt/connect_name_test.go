package mqtt

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestWrongProtocolNameIsShown(t *testing.T) {
	for name, want := range map[string]string{
		"mqtt":                   "mqtt",
		"MQTT\x00":               "MQTT%00",
		"\x1b[2J\n\xff \"":       "%1B%5B2J%0A%FF%20%22",
		strings.Repeat("x", 200): "xxxxxxxxxxxx...",
	} {
		body := slices.Concat([]byte{0, byte(len(name))}, []byte(name), []byte{4, 2, 0, 0, 0, 0})
		e, ok := errors.AsType[*Error](new(Connect).Decode(0, 0, body))
		if !ok || !slices.Equal(e.LogFields, []any{"protocolName", want, "protocolLevel", 4}) {
			t.Errorf("%q: got %#v, want the name %q", name, e, want)
		}
	}
}
