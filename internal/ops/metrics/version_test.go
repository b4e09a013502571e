package metrics

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsThatOfTheBroker(t *testing.T) {
	host := debug.Module{Path: "example.com/host", Version: "v9.0.0"}
	for want, b := range map[string]debug.BuildInfo{
		"v0.5.0":  {Main: debug.Module{Path: modulePath, Version: "v0.5.0"}},
		"v0.6.0":  {Main: host, Deps: []*debug.Module{&host, {Path: modulePath, Version: "v0.6.0"}}},
		"(devel)": {Main: host, Deps: []*debug.Module{{Path: modulePath, Version: "v0.6.0", Replace: &debug.Module{Version: "(devel)"}}}},
		"unknown": {Main: host},
	} {
		if got := versionIn(&b); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
