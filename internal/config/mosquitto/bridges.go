package mosquitto

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func (t *translator) beginBridge(at *position, e entry) {
	if i := slices.IndexFunc(t.bridges, func(b *block) bool { return b.head.value == e.value }); i >= 0 {
		t.fail(e, "the name is already used at %s", t.bridges[i].head.from)
	}
	if len(t.bridges) >= config.MaxSections {
		t.fail(e, "a configuration may have at most %d bridges", config.MaxSections)
	}
	at.bridge = newBlock(e)
	t.bridges = append(t.bridges, at.bridge)
}

// notInName matches the characters that mosquitto allows in the name of a bridge and we do not.
var notInName = regexp.MustCompile(`[^A-Za-z0-9_-]`)

func (t *translator) translateBridges() {
	const maxName = 56 // leaves room for the suffix of uniqueName
	taken := map[string]bool{}
	for _, b := range t.bridges {
		name := notInName.ReplaceAllString(b.head.value, "_")
		prefix := "bridge." + uniqueName(name[:min(len(name), maxName)], taken) + "."
		if !b.has("address") || !b.has("topic") {
			t.fail(b.head, "a bridge needs an address line and at least one topic line")
			continue
		}
		t.translateRemote(prefix, b)
		t.translateTopics(prefix, b.entries["topic"])
		if e := b.get("restart_timeout"); e.value != "" {
			t.reportExtraWords(e, 2)
			args := append(words(e.value), "", "")
			const longest = 24 * 60 * 60
			base := min(max(atoi(args[0]), 1), longest)
			t.set(prefix+"reconnectMin", fmt.Sprintf("%ds", base), e.from)
			t.set(prefix+"reconnectMax", fmt.Sprintf("%ds", min(max(atoi(args[1]), base), longest)), e.from)
		}
		switch on, local := b.get("notifications"), b.get("notifications_local_only"); {
		case on.value == "false":
			t.set(prefix+"notifications", "false", on.from)
			if local.isTrue() {
				t.bypass(local, "%s overrides it; keep only one of them", on.mention())
			}
		case local.isTrue():
			t.set(prefix+"notifications", "local", local.from)
		}
		if e := b.get("remote_password"); e.value != "" && !b.has("remote_username") &&
			b.get("bridge_protocol_version").value != "mqttv50" {
			t.bypassAll(b, []string{"remote_password"}, "remote_username is missing", "add that line")
			delete(b.entries, "remote_password")
		}
		if e := b.get("bridge_tls_version"); e.value == "tlsv1" || e.value == "tlsv1.1" {
			t.warn(e, "raised to tlsv1.2, the oldest version that bridges use")
		}
		if e := b.get("bridge_tls_use_os_certs"); e.isTrue() && (b.has("bridge_cafile") || b.has("bridge_capath")) {
			t.warn(e, "only bridge_cafile and bridge_capath are trusted; to trust the system's CAs too, "+
				"replace this line with one such as bridge_capath /etc/ssl/certs")
		}
		if e := t.global.get("max_queued_messages"); e.value != "" {
			t.set(prefix+"maxQueuedMessages", fmt.Sprint(min(max(atoi(e.value), 0), 1_000_000_000)), e.from)
		}
		t.setDirect(prefix, b, perBridge)
	}
}

func (t *translator) translateTopics(prefix string, lines []entry) {
	var rules []string
	for _, e := range lines {
		rule, err := t.topicRule(e)
		if err != nil {
			t.fail(e, "%v", err)
		}
		rules = append(rules, rule)
	}
	topics := strings.Join(rules, "; ")
	t.set(prefix+"topics", topics, lines[0].from)
	t.use(lines...)

	exclusions := config.DescribeExclusions(topics, "topic ")
	for i, e := range lines {
		if x, ok := exclusions[i]; ok {
			t.report(e, x.Leaks, x.Text)
		}
	}
}

// translateRemote sets the addresses of a bridge, and its client ID. The ID must be the one that
// mosquitto used, or the messages that the remote broker has queued for it would be abandoned.
func (t *translator) translateRemote(prefix string, b *block) {
	e := b.get("address")
	addresses := words(e.value)
	if secure := b.get("bridge_tls_use_os_certs"); secure.isTrue() {
		t.use(secure)
		for i, a := range addresses {
			host, port := a, defaultPort // also with TLS
			if colon := strings.LastIndexByte(a, ':'); colon >= 0 {
				host, port = a[:colon], a[colon+1:]
			}
			if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
				host = "[" + host + "]"
			}
			addresses[i] = "mqtts://" + host + ":" + port
		}
	}
	if addresses == nil {
		t.fail(e, "the value is missing")
	}
	t.set(prefix+"address", strings.Join(addresses, ","), e.from)
	id := b.get("remote_clientid")
	host, err := os.Hostname()
	if err != nil && id.value == "" {
		t.fail(b.head, "set remote_clientid, because the host name is unknown: %v", err)
	}
	t.set(prefix+"clientId", cmp.Or(id.value, host+"."+b.head.value), cmp.Or(id.from, fromDefault))
}

// topicRule converts "pattern [[[out | in | both] qos] local-prefix remote-prefix]" to one entry of
// a bridge's topics, with the defaults filled in and without a trailing comment.
func (t *translator) topicRule(e entry) (string, error) {
	const empty = `""`
	value := e.value
	// The pattern is read separately, because it may begin with #.
	pattern, rest := cutWord(value)
	if pattern[0] == '"' { // mosquitto 2.1 allows spaces within quotes
		if end := strings.IndexByte(value[1:], '"'); end >= 0 {
			pattern, rest = value[1:1+end], value[2+end:]
		}
	}
	fields := []string{cmp.Or(pattern, empty), "out", "1", empty, empty}
	copy(fields[1:], words(rest))
	t.reportExtraWords(e.with("pattern "+rest), len(fields))
	fields[1] = strings.ToLower(fields[1])
	fields[2], _ = t.normalize(number, e.with(fields[2])) // a number is always valid
	switch {
	case !slices.Contains([]string{"in", "out", "both"}, fields[1]):
		return "", errors.New("want in, out or both after the pattern")
	case !slices.Contains([]string{"0", "1", "2"}, fields[2]):
		return "", errors.New("want a QoS of 0, 1 or 2 after the direction")
	case fields[3] == empty && fields[4] == empty:
		fields = fields[:3]
	}
	for i, field := range fields {
		switch {
		case field != empty && strings.Contains(field, `"`):
			return "", errors.New("a pattern or prefix cannot contain a double quote")
		case strings.ContainsAny(field, blanks+";"):
			fields[i] = `"` + field + `"`
		}
	}
	return strings.Join(fields, " "), nil
}
