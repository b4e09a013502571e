package metrics

import (
	"cmp"
	"runtime/debug"
)

const modulePath = "github.com/rocketmqtt/rocketmqtt"

// Version returns the version of the broker that the Go toolchain recorded in the binary.
func Version() string {
	if b, ok := debug.ReadBuildInfo(); ok {
		return versionIn(b)
	}
	return "unknown"
}

// versionIn also searches the dependencies, because the main module may only embed the broker.
func versionIn(b *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&b.Main}, b.Deps...) {
		if m.Path == modulePath {
			return cmp.Or(cmp.Or(m.Replace, m).Version, "unknown")
		}
	}
	return "unknown"
}
