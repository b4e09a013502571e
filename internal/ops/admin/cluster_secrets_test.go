package admin

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// The node's own operators see every cause, but other nodes must not see the contents of a file.
func TestAnnouncedCauses(t *testing.T) {
	for kind, want := range map[*health.Kind]string{
		health.FileNotReloaded:          "it failed",
		health.ConfigurationNotReloaded: "it failed",
		health.UsersNotSaved:            "it failed: line 1: quoted",
	} {
		tracker := health.NewTracker(nil)
		tracker.Observe(errors.New("line 1: quoted"), "", kind.New("it failed"))
		own := tracker.Report(nil, nil)
		if got := summarizeProblems(own)[0].Text; got != want || own[0].Text != "it failed: line 1: quoted" {
			t.Errorf("%s: %q is announced as %q, want %q", kind.Name, own[0].Text, got, want)
		}
	}
}

func TestAnnouncedURLs(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://host/hook/T0/x": EOF`: `Post "https://host": EOF`,
		`Get "https://host/a?b=c".`:          `Get "https://host".`,
		"at WSS://me:p@ss@host:1?t=a,b; see": "at WSS://host:1 see",
		"http://host/keys: 404":              "http://host 404",
		"http://host: 404, http://host, or":  "http://host: 404, http://host, or",
		"use https:// or http://host/":       "use https:// or http://host",
		"ready: http://[::1]:9090/readyz":    "ready: http://[::1]:9090",
		"https://host,com/token failed":      "https://host,com failed",
	} {
		if got := withoutSecrets(Problem{Text: text, Hint: text}); got.Text != want || got.Hint != want {
			t.Errorf("%q became %+v, want %q", text, got, want)
		}
	}
}
