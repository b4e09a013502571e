package apiclient

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestInvalidTextIsFoundAnywhereInABody(t *testing.T) {
	type inner struct{ Name *string }
	type outer struct {
		inner
		At      time.Time
		Payload []byte
	}

	for text, want := range map[string]bool{"a\xff": true, "\xe2\x80": true, "\ufffd": false, `\ufffd`: false} {
		for _, body := range []any{
			[]string{"", text},
			map[string]int{text: 1},
			map[string]any{"a": nil, "b": text},
			[]*outer{nil, {At: time.Now(), Payload: []byte{0xff}}, {inner: inner{&text}}},
		} {
			if got := hasInvalidText(reflect.ValueOf(body)); got != want {
				t.Errorf("%q in %T: got %v", text, body, got)
			}
		}
	}
}

func TestPasswordNeverBecomesTheHost(t *testing.T) {
	for password, valid := range map[string]bool{
		"4711/x": false, "4711?x": false, "#4711": false, "a@4711/x": false, "x/4711": false, "4711%2Fx": true, "a@4711": true,
	} {
		c, err := Remote("https://ann:"+password+"@mqtt.example/console", "", "")
		if (err == nil) != valid || (valid && c.base.Host != "mqtt.example") || (!valid && strings.Contains(err.Error(), "4711")) {
			t.Errorf("%s: %v", password, err)
		}
	}
}
