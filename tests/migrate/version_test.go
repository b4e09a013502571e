package migrate_test

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	build "github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Every place where an operator looks up the version before an upgrade shows the source version.
func TestOneVersionEverywhere(t *testing.T) {
	t.Parallel()
	binary, err := broker.Binary()
	testutil.Must(t, err)
	output := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), binary, args...).Output()
		testutil.Must(t, err)
		return string(out)
	}
	layout := regexp.MustCompile(`^rocketmqtt (` + regexp.QuoteMeta(build.Source) + `(\+[0-9a-f]{8}(\.dirty)?)?) go\S+ \w+/\w+\n$`)
	line := output("version")
	match := layout.FindStringSubmatch(line)
	if match == nil {
		t.Fatalf("%q does not match %s", line, layout)
	}
	want := match[1]

	n := newUserNode(t, "allowAnonymous=true")
	n.options.Exporter = true
	n.start()
	c := connect(t, n.TCP, "monitor")
	c.Subscribe("$SYS/broker/version", 0)
	backup := filepath.Join(t.TempDir(), "backup.tar")
	n.expect(0, []string{"backup", backup})
	var overview struct{ Version string }
	testutil.Must(t, json.Unmarshal([]byte(broker.MustCall(t, n.api, http.MethodGet, "/overview", "")), &overview))

	for _, place := range []struct{ name, text, part string }{
		{"the log", n.Log(), "msg=starting version=" + want + "\n"},
		{"$SYS", string(c.Receive().Payload) + "\n", "rocketmqtt version " + want + "\n"},
		{"the API", "<" + overview.Version + ">", "<" + want + ">"},
		{"the console", get(t, "http://"+n.api+"/"), ">Version " + want + ", running"},
		{"the metrics", get(t, "http://"+n.Exporter+"/metrics"), `,version="` + want + `"} 1`},
		{"the backup", strings.ReplaceAll(string(readFile(t, backup)), " ", ""), `"version":"` + want + `"`},
		{"the man page", strings.ReplaceAll(output("man"), `\-`, "-"), `"rocketmqtt ` + want + `"`},
		{"pub --version", output("pub", "--version"), " " + want + " "},
	} {
		if !strings.Contains(place.text, place.part) {
			t.Errorf("%s lacks %q: %.2000q", place.name, place.part, place.text)
		}
	}
}
