package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestExclusions(t *testing.T) {
	const bridge, webhook = "bridge.b.topics=", "webhook.w.topics="
	const covered = "'home/# out 1' still forwards the topic; replace both with a list of the wanted topics, such as 'home/NAME/# out 1'"
	for setting, want := range map[string]string{
		bridge + "home/# out 1; !home/private out 1":        covered,
		bridge + "!home/private/#; home/# out 1":            covered,
		bridge + "home/# out 1; home/!private out 1":        covered,
		bridge + "home/# out 1; -home/private":              covered,
		bridge + "home/# out 1; ^home/private":              covered,
		bridge + "home/# out 1; home/(?!private)":           covered,
		bridge + "# in 2 home/ site/; !home/a/private":      "such as 'a/NAME/# in 2 home/ site/'",
		bridge + "!home/private # both 1":                   "replace it with a list of the wanted topics, such as 'home/NAME/# out 1'",
		bridge + "home/# both 1 !home/private":              "such as 'home/NAME/# both 1'",
		bridge + "home/# both 1 except home/private":        "such as 'home/NAME/# both 1'",
		webhook + "home/#;!home/private":                    "'home/#' still forwards the topic",
		webhook + "!private":                                "such as 'NAME/#'",
		bridge + "msh/# out; msh/EU/2/e/LongFast/!a1b2c3d4": "",
		bridge + "a/# out; -b; ~c/d; hello!/x; a/-1":        "",
		webhook + "home/#;home/private":                     "",
	} {
		other := "bridge.b.address=host"
		if strings.HasPrefix(setting, webhook) {
			other = "webhook.w.url=https://host/"
		}
		_, report, err := Load(Options{Set: []string{setting, other}})
		got := fmt.Sprint(report.Warnings, err)
		leaks := strings.Contains(got, "still forwards")
		if (err != nil) != leaks || strings.Contains(got, "topics (--set): '") != (want != "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q and %v, want %q", setting, report.Warnings, err, want)
		}
	}
}
