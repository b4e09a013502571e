// Package version identifies the build of rocketmqtt. Every command, log line, metric and package
// takes its version from here.
package version

import "runtime/debug"

// Source is the version of this source tree. Between releases, it is the next release with the
// suffix "-dev".
const Source = "0.9.0-dev"

const (
	modulePath   = "github.com/rocketmqtt/rocketmqtt"
	commitDigits = 8
)

// The linker sets these for packaging/compile, because the go command records no commit with
// -buildvcs=false. They have the values of the build settings vcs.revision and vcs.modified.
var linkedRevision, linkedModified string

// String returns Source, followed by the commit if the build knows it. The result is a semantic
// version, such as 0.6.0-dev, 0.6.0-dev+e3e72807 or, with uncommitted changes,
// 0.6.0-dev+e3e72807.dirty.
func String() string {
	if linkedRevision != "" {
		return withCommit(linkedRevision, linkedModified)
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Source
	}
	return fromBuildInfo(info)
}

// fromBuildInfo ignores the versions of modules, because the go command derives them from tags and
// makes up v0.0.0-... or (devel) if there is none.
func fromBuildInfo(info *debug.BuildInfo) string {
	// In a program that embeds the broker, the settings describe that program's repository.
	if info.Main.Path != modulePath {
		return Source
	}

	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return withCommit(settings["vcs.revision"], settings["vcs.modified"])
}

func withCommit(revision, modified string) string {
	if revision == "" {
		return Source
	}
	text := Source + "+" + revision[:min(len(revision), commitDigits)]
	if modified == "true" {
		return text + ".dirty"
	}
	return text
}
