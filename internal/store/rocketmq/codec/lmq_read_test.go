package codec

import (
	"strings"
	"testing"
)

func TestAddressesOfLMQs(t *testing.T) {
	const origin = "originMqttTopic\x01"
	d := NewDecoder()
	for _, tt := range []struct{ name, first, lmqs, more, want string }{
		{"one LMQ", "t1", "t1%a%", "", "t1/a t1/a/"},
		{"several", "t1", "t1%a% t1%+% t1 t1%b%", "", "t1/b t1/b/ t1/a t1/a/ t1"},
		{"p2p", "t1", "%p2p%a% %p2p%b%c%", "", "/p2p/b%c/ /p2p/a/"},
		{"with a topic", "t1", "t1%a% %p2p%c%", origin + "t1/all\x02", "t1/all t1/a t1/a/ /p2p/c/=t1/all"},
		{"one p2p with a topic", "t1", "%p2p%c%", origin + "t1/all\x02", "t1/all /p2p/c/=t1/all"},
		{"invalid names", "t1", "t1%\xFF% %retry%c% t1" + strings.Repeat("%x", 128) + " t1%a%", "", "t1/a t1/a/"},
		{"namespace", "ns%shop", "ns%shop%a% %ns%shop ns%shops%b%", "", "ns/shops/b ns/shops/b/ ns%shop/a ns%shop/a/ /ns%shop"},

		{"proxy", "t1", "t1%+% t1%a% t1%#%", origin + "t1/a\x02", "t1/a"},
		{"proxy, slash", "t1", "t1%a%", origin + "t1/a/\x02", "t1/a/"},
		{"proxy, percent sign", "t1", "t1%a%b%", origin + "t1/a%b\x02", "t1/a%b"},
		{"proxy, comma", "t1", "t1%a t1%b%", origin + "t1/a,%LMQ%t1/b\x02", "t1/a,%LMQ%t1/b"},
		{"proxy, p2p", "t1", "%p2p%c%", origin + "t1/p2p/c/x\x02", "t1/p2p/c/x"},
		{"proxy, real topic", "t1", "t1%a%", origin + "t1/a\x02extData\x01{\"mqttRealTopic\":\"t1/b\"}\x02", "t1/b"},
		{"node", "t1", "t1%b%", origin + "t1/a\x02" + propNode + "\x011\x02", "t1/a"},
	} {
		m := storedMessage(nil, PropDispatch+"\x01%LMQ%"+strings.ReplaceAll(tt.lmqs, " ", ",%LMQ%")+"\x02"+tt.more)
		m.Topic = []byte(tt.first)
		decoded, err := d.Decode(m)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		rec := &decoded.Record
		got := []string{rec.Topic}
		if rec.Addresses != nil {
			for a := range rec.Addresses.All() {
				switch at := rec.At(a); {
				case at.ShownAs != nil:
					got = append(got, at.Topic+"="+*at.ShownAs)
				case a.Order > 0 || a.Topic != rec.Topic:
					got = append(got, at.Topic)
				}
				if !d.Matches(a.Topic, m) {
					t.Errorf("%s: the filter %s does not match", tt.name, a.Topic)
				}
			}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		if d.Matches("t1/other", m) {
			t.Errorf("%s: another topic matches", tt.name)
		}
	}
}
