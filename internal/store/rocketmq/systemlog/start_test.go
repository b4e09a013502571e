package systemlog

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

const startSample = "1200,40,1350,1700000000000,7F0000010001"

func TestStartFormat(t *testing.T) {
	want := start{offset: 1200, origin: 40, proof: logical.Checkpoint{Offset: 1350, Time: 1700000000000, Key: "7F0000010001"}}
	if got := parseStart(startSample + ",later"); want.String() != startSample || got.String() != startSample {
		t.Errorf("encoded %q, decoded %+v", want.String(), got)
	}
	for _, text := range []string{"", "0", "5,0,9,1", "5,0,4,1,k", "5,-1,9,1,k", "5,0,9,0,k", "x,0,9,1,k"} {
		if got := parseStart(text); got.offset != 0 {
			t.Errorf("parseStart(%q) = %+v", text, got)
		}
	}
}

func FuzzParseStart(f *testing.F) {
	f.Add(startSample)
	f.Fuzz(func(t *testing.T, text string) {
		s := parseStart(text)
		if again := parseStart(s.String()); again.String() != s.String() || s.proof.Offset < s.offset {
			t.Errorf("parseStart(%q) = %+v, and then %+v", text, s, again)
		}
	})
}
