package apiclient

import (
	"reflect"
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
