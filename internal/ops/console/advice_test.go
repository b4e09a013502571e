package console

import (
	"fmt"
	"html"
	"testing"
)

// A hint loses only its own commands and paths. A change within a quoted name could turn a part of
// that name into a command.
func TestAdvice(t *testing.T) {
	const page = "docs/operate/console.md"
	const link = `<a href="/` + page + `">The console</a>`
	for hint, want := range map[string]string{
		"disconnect it (rocketmqtt clients disconnect ID), or see " + page: "disconnect it, or see " + link,
		"check the client's user; see " + page + ", and its owner's":       "check the client's user; see " + link + ", and its owner's",

		"run rocketmqtt doctor":                                  "",
		`run rocketmqtt users add -- 'a'\''b ` + page + ` ;c'`:   "",
		"run rocketmqtt sessions list --user='a (rocketmqtt b)'": "",
		`allow "a (rocketmqtt b) ` + page + `"`:                  "",
	} {
		if got := html.UnescapeString(fmt.Sprint(el("p", advice(hint)))); got != "<p>"+either(want == "", hint, want)+"</p>" {
			t.Errorf("%q is shown as %q", hint, got)
		}
	}
}

func TestFillIn(t *testing.T) {
	for user, want := range map[string]string{"pump-7": "pump-7", "": "USER", "-c": "USER", "a;b": "USER", "a b": "USER", "a\n": "USER"} {
		if got := fillIn("passwd FILE USER, which", user); got != "passwd FILE "+want+", which" {
			t.Errorf("for %q: %q", user, got)
		}
	}
}
