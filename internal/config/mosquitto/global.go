package mosquitto

import (
	"cmp"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func (t *translator) translateGlobal() {
	t.translatePersistence()
	t.warnAboutLimits()
	t.translateLogDestinations()
	t.translateLogTypes()
	if t.flags.Verbose {
		t.global.add("connection_messages", entry{value: "true", from: "-v"})
	}
	t.setDirect("", t.global, global)
	if e := t.global.get("max_inflight_messages"); e.value != "" {
		value, _ := t.directives[e.name].convert(e.value) // cannot fail
		t.set("maxInflightQoS2", value, e.from)
	}
	// These keys have no directive, and their defaults differ from what mosquitto does.
	for _, s := range [][2]string{{"deniedWill", "drop"}, {"maxSubscriptions", "1000000"}} {
		t.set(s[0], s[1], fromDefault)
	}
	for _, port := range []string{"mqttPort", "mqttWsPort", "exporterPort", "consolePort"} {
		t.set(port, "off", "not in "+filepath.Base(t.Path))
	}
}

// warnAboutLimits warns about the limits that apply with another value than the file gives them.
func (t *translator) warnAboutLimits() {
	if e := t.global.get("max_packet_size"); atoi(e.value) > 0 && atoi(e.value) < minPacketLimit {
		t.warn(e, "raised to %d, the lowest limit; message_size_limit can be lower", minPacketLimit)
	}
	headers := t.global.get("websockets_headers_size")
	t.use(headers)
	if atoi(headers.value) > 64<<10 {
		t.warn(headers, "lowered to 65536, the highest limit")
	}
}

// translatePersistence puts the store next to mosquitto's database. It gets a directory of its own,
// because the location is often a directory with unrelated files, or the working directory. Unlike
// in mosquitto, persistence is on unless a line turns it off.
func (t *translator) translatePersistence() {
	if location := t.flags.PersistenceLocation; location != "" {
		t.global.add("persistence_location", entry{value: location, from: PersistenceVariable})
	}

	const defaultFile = "mosquitto.db"
	on, location, file := t.global.get("persistence"), t.global.get("persistence_location"), t.global.get("persistence_file")
	database := filepath.Join(location.value, cmp.Or(file.value, defaultFile))
	dir := filepath.Join(filepath.Dir(database), "rocketmqtt-data")
	// several brokers may share the location
	if name := filepath.Base(database); name != defaultFile {
		dir += "-" + name
	}
	// If no line names a place, the path stays relative, so that the image's volume replaces it.
	if location.value != "" || filepath.Dir(database) != "." {
		dir = fsutil.Abs(dir)
	}

	if on.value != "" {
		t.set("persistence", on.value, on.from)
	}
	// Otherwise, mosquitto has not kept the file up to date.
	if on.isTrue() && !slices.ContainsFunc(t.plugins, func(p *plugin) bool { return p.head.from == on.from }) {
		t.Database = fsutil.Abs(database)
	}
	if on.value == "false" && location.value == "" {
		t.bypass(file, "%s stores nothing; to keep sessions and messages, remove that line", on.mention())
		return
	}

	from := cmp.Or(location.from, file.from, on.from, fromDefault)
	if from == fromDefault && len(t.errs) > 0 { // a faulty line may be about persistence
		return
	}
	t.use(file)
	t.DataDir = dir
	t.set("dataDir", dir, from)
}

func (t *translator) translateLogDestinations() {
	var all []string
	var file entry
	for _, e := range t.global.entries["log_dest"] {
		kind, rest := cutWord(e.value)
		if kind != config.LogToFile {
			t.reportExtraWords(e, 1)
		}
		switch kind {
		case config.LogToNone:
			all = nil
		case "dlt", "android":
			t.warn(e, "ignored, because %s is not supported", kind)
		case config.LogToFile:
			switch {
			case rest == "":
				t.fail(e, "want a path after file")
			case file.value != "":
				t.warn(e, "only this file is written, and not the one at %s; keep only one of the lines", file.from)
			}
			file = entry{value: fsutil.Abs(rest), from: e.from}
			fallthrough
		case config.LogToStderr, config.LogToStdout, config.LogToSyslog, config.LogToTopic:
			if !slices.Contains(all, kind) {
				all = append(all, kind)
			}
		default:
			t.warn(e, "ignored, because the destination is unknown")
		}
	}

	var silence entry
	switch types := t.global.get("log_type"); {
	case t.flags.Quiet:
		silence = entry{from: "-q"}
	case isNone(types) && !t.flags.Verbose:
		silence = types
	}
	t.useLogLines(t.global.entries["log_dest"], silence)
	switch from := t.global.get("log_dest").from; {
	case silence.from != "":
		t.set("logDestinations", config.LogToNone, silence.from)
	case all != nil:
		t.set("logDestinations", strings.Join(all, ","), from)
		if slices.Contains(all, config.LogToFile) {
			t.set("logFile", file.value, file.from)
		}
	case slices.ContainsFunc(t.global.entries["log_dest"], isNone):
		t.set("logDestinations", config.LogToNone, from)
	}
}

func isNone(e entry) bool {
	kind, _ := cutWord(e.value)
	return kind == config.LogToNone
}

// useLogLines uses the log_dest or log_type lines, except for those that a later none cancels.
// override, if it is present, cancels all of them.
func (t *translator) useLogLines(lines []entry, override entry) {
	for _, e := range slices.Backward(lines) {
		switch {
		case isNone(e) && override.from != "-v":
			t.use(e)
			override = cmp.Or(override, e)
		case override.from == "", override.value == e.value:
			t.use(e)
		default:
			t.bypass(e, "%s overrides it; keep only one of them", override.mention())
		}
	}
}

// translateLogTypes maps mosquitto's set of message types to the level that includes all of them.
func (t *translator) translateLogTypes() {
	levels := map[string]slog.Level{
		"error": slog.LevelError, "warning": slog.LevelWarn, "notice": slog.LevelInfo, "information": slog.LevelInfo,
		"subscribe": slog.LevelInfo, "unsubscribe": slog.LevelInfo, "websockets": slog.LevelInfo,
		"debug": slog.LevelDebug, "internal": slog.LevelDebug, "all": slog.LevelDebug,
	}
	types := t.global.entries["log_type"]
	var verbose entry
	if t.flags.Verbose {
		verbose = entry{value: "all", from: "-v"}
		types = []entry{verbose}
	}
	t.useLogLines(t.global.entries["log_type"], verbose)
	var lowest, subscriptions entry
	for _, e := range types {
		switch level, known := levels[e.value]; {
		case e.value == "none": // cancels the lines before it
			lowest, subscriptions = entry{}, entry{}
		case !known:
			t.warn(e, "ignored, because the type is unknown")
		case lowest.value == "" || level < levels[lowest.value]:
			lowest = e
		}
		if e.value == "all" || e.value == "subscribe" || e.value == "unsubscribe" {
			subscriptions = e
		}
	}
	if lowest.value != "" {
		t.set("logLevel", strings.ToLower(levels[lowest.value].String()), lowest.from)
	}
	if subscriptions.value != "" {
		t.set("logSubscriptions", "true", subscriptions.from)
	}
}
