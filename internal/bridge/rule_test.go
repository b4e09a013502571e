package bridge

import (
	"bufio"
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestTranslate(t *testing.T) {
	for _, c := range []struct{ rules, local, remote string }{
		{"a/# both", "a/b", "a/b"},
		{"# both 1 L/ R/", "L/a", "R/a"},
		{`# both 1 "" R/`, "a", "R/a"},
		{`+/x BOTH 2 L/ # a comment`, "L/a/x", "a/x"},
		{`"" both 0 here there`, "here", "there"},
		{`"my topic;/#" both 0 "" "a b/"`, "my topic;/1", "a b/my topic;/1"},
		{`# both; a/# both 0 "" R/`, "a/b", "R/a/b"}, // a rule with a prefix wins
	} {
		rules, err := ParseRules(c.rules)
		testutil.Must(t, err)
		out, in := routesOf(rules)
		remote, mappedOut := out.translate(c.local)
		local, mappedIn := in.translate(c.remote)
		if !mappedOut || !mappedIn || remote != c.remote || local != c.local {
			t.Errorf("%s: got %q and %q, want %q and %q", c.rules, local, remote, c.local, c.remote)
		}
	}
	rules, err := ParseRules(`a/# in 1 L/ $share/g/; # out 0 L/`)
	testutil.Must(t, err)
	out, in := routesOf(rules)
	if name, ok := in.translate("a/b"); !ok || name != "L/a/b" {
		t.Errorf("a shared subscription maps to %q", name)
	}
	for _, name := range []string{"other", "L/"} {
		if mapped, ok := out.translate(name); ok {
			t.Errorf("%q maps to %q", name, mapped)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for rules, want := range map[string]string{
		"a sideways": "direction", "a out 3": "QoS", "a/#/b": "valid topic filter", "# out 1 a": "valid topic filter",
		"a out 1 +/": "wildcards", `"" out 1 a`: "both prefixes", "a out 1 b c d": "semicolons", "$share/g/a": "direction in",
	} {
		if _, err := ParseRules(rules); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", rules, err, want)
		}
	}
}

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]string{
		"host": "host:1883", "host:1": "host:1", "::1:1884": "[::1]:1884", "[::1]": "[::1]:1883", "[::1]:1": "[::1]:1",
		"ssl://host": "mqtts://host:8883", "ws://host": "ws://host:80/mqtt", "wss://host/a?b=c": "wss://host:443/a?b=c",
		"host:0": "", "host:x": "", ":1": "", "http://host": "", "mqtt://u:p@host": "", "mqtt://host/path": "", "a/b": "",
	} {
		if a, err := ParseAddress(text); (err != nil) != (want == "") || (err == nil && a.URL() != want) {
			t.Errorf("%s: got %v, %v, want %q", text, a, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`# both 2 a/ "b c/"; x`)
	f.Add("wss://[::1]:1/a?b")
	f.Fuzz(func(t *testing.T, text string) {
		rules, _ := ParseRules(text)
		for _, r := range rules {
			// quotes cannot be escaped
			if again, err := ParseRules(r.String()); !slices.Equal(again,
				[]Rule{r}) && !strings.Contains(r.Pattern+r.LocalPrefix+r.RemotePrefix, `"`) {
				t.Errorf("%+v is parsed again as %+v, %v", r, again, err)
			}
		}
		if a, err := ParseAddress(text); err == nil && a.HostPort == "" {
			t.Errorf("%q has no host", text)
		}
	})
}

func FuzzReadFrame(f *testing.F) {
	f.Add([]byte("\x32\x20\x00\x01t\x00\x01" + strings.Repeat("x", 27)))
	f.Fuzz(func(t *testing.T, data []byte) {
		const limit, topicAndID = 16, 65539
		if got, _ := readFrame(bufio.NewReader(bytes.NewReader(data)), limit); (len(got.body) > limit && !got.truncated) ||
			len(got.body) > topicAndID {
			t.Errorf("%d bytes were kept", len(got.body))
		}
	})
}
