package mosquitto

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var update = flag.Bool("update", false, "rewrite the tables in docs/migrate/mosquitto.md")

func (d directive) fullKey() string {
	return map[scope]string{perListener: "listener.NAME.", security: "listener.NAME.", perBridge: "bridge.NAME."}[d.scope] + d.key
}

// table renders the directives that match.
func table(heading string, match func(directive) bool) string {
	quote := func(all []string) string { return "`" + strings.Join(all, "`, `") + "`" }
	var b strings.Builder
	fmt.Fprintf(&b, "| Directive | %s |\n| --- | --- |\n", heading)
	for _, d := range directives() {
		if !match(d) {
			continue
		}
		names, text := quote(d.names), d.note
		if d.accepted != nil {
			names += " (unless " + quote(d.accepted) + ")"
		}
		if d.key != "" {
			text = strings.TrimSuffix("`"+d.key+"`. "+text, ". ")
		}
		fmt.Fprintf(&b, "| %s | %s |\n", names, text)
	}
	return b.String()
}

func TestDocumentListsEveryDirective(t *testing.T) {
	const path = "../../../docs/migrate/mosquitto.md"
	old, err := os.ReadFile(path)
	testutil.Must(t, err)
	page := string(old)
	for name, text := range map[string]string{
		"global": table("Key", func(d directive) bool { return d.treatment == translated && d.scope == global }),
		"listener": table("Key after `listener.NAME.`", func(d directive) bool {
			return d.treatment == translated && (d.scope == perListener || d.scope == security)
		}),
		"bridge":   table("Key after `bridge.NAME.`", func(d directive) bool { return d.treatment == translated && d.scope == perBridge }),
		"ignored":  table("Why it is ignored", func(d directive) bool { return d.treatment == ignored }),
		"rejected": table("What to do", func(d directive) bool { return d.treatment == rejected }),
	} {
		begin, end := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->"
		before, rest, _ := strings.Cut(page, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			t.Fatalf("%s has no section %s", path, name)
		}
		page = before + begin + text + end + after
	}
	switch {
	case *update:
		testutil.Must(t, os.WriteFile(path, []byte(page), 0o600))
	case page != string(old):
		t.Errorf("%s is outdated: run go test ./internal/config/mosquitto -update", path)
	}
}
