//go:build !race

package internal_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// conditionalChecks returns the test files in which a check depends on the platform, the user or
// the version of RocketMQ, with the reasons.
func conditionalChecks() map[string]string {
	return map[string]string{
		"cmd/rocketmqtt/mosquitto_test.go":               "Only root can switch to another user.",
		"internal/base/filewatch/filewatch_test.go":      "Only Linux reports that a writer has closed a file.",
		"internal/ops/admin/health_test.go":              "The resident memory is measured only on Linux.",
		"internal/store/sessionlog/replay_bench_test.go": "The benchmark reads its memory usage from /proc.",
		"tests/migrate/users_test.go":                    "Windows has no file modes, and a check relies on Linux's limit for names.",
		"tests/mosquittoconf/scenarios_test.go":          "Only Linux has a second loopback address.",
		"tests/rocketmq/access_test.go":                  "Cluster.CreateAccount needs RocketMQ 5.4.",
		"tests/rocketmq/versions_test.go":                "To save time, three slow checks run on only one or two versions.",
	}
}

// A test that omits a check still passes, so each omission has to be listed.
func TestConditionalChecksAreListed(t *testing.T) {
	condition := regexp.MustCompile(`\b[tbf]\.Skip(f|Now)?\(|testing\.Short\(|` +
		`(GOOS|GOARCH|Gete?uid\(\)) [!=]=|if \S+ [!=]= rocketmqtest\.V\d`)
	reasons := conditionalChecks()
	for name, text := range readTextFiles(t, os.DirFS("..")) {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		if found := condition.FindString(text); found != "" {
			if reasons[name] == "" {
				t.Errorf("%s has %q; make the check run everywhere, or add the reason to conditionalChecks", name, found)
			}
			delete(reasons, name)
		}
	}
	for name := range reasons {
		t.Errorf("%s has no conditional check; remove it from conditionalChecks", name)
	}
}
