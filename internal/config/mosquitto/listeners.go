package mosquitto

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const defaultPort = "1883"

// beginListener handles "listener PORT [HOST]" and "listener 0 SOCKET".
func (t *translator) beginListener(at *position, e entry) {
	at.listener = newBlock(e)
	t.listeners = append(t.listeners, at.listener)
	args := append(words(e.value), "", "")
	switch port, err := strconv.ParseUint(args[0], 10, 16); {
	case err != nil:
		t.fail(e, "want a port from 1 to 65535 and optionally an address, or 0 and the path of a Unix socket")
	case port == 0 && args[1] == "":
		t.fail(e, "port 0 needs the path of a Unix socket")
	case port == 0:
		at.listener.add("socket", entry{e.name, fsutil.Abs(args[1]), e.from})
	default:
		at.listener.add("port", entry{e.name, strconv.FormatUint(port, 10), e.from})
		if args[1] != "" {
			at.listener.add("bind_address", entry{e.name, args[1], e.from})
		}
	}
}

func (t *translator) translateListeners() {
	// The files are global keys if all listeners share them, so that check and explain find them.
	for _, s := range [][2]string{{"password_file", "passwordFile"}, {"acl_file", "aclFile"}} {
		if e := t.global.get(s[0]); e.value != "" {
			t.set(s[1], e.value, e.from)
		}
	}
	all, localOnly := t.listenersInUse()
	taken := map[string]bool{}
	for _, l := range all {
		if e := l.get("protocol"); e.value == "http_api" {
			t.warn(e, "the listener is skipped, because mosquitto's HTTP API is not supported; see consolePort")
			continue
		}
		prefix := "listener." + uniqueName(cmp.Or(l.get("port").value, "unix"), taken) + "."
		t.translateAddress(prefix, l)
		t.translateProtocol(prefix, l)
		t.translateTLS(prefix, l)
		t.translateAccess(prefix, l, localOnly)
		t.setDirect(prefix, l, perListener)
	}
}

// uniqueName returns name, with a number appended if it is taken, and marks the result as taken.
func uniqueName(name string, taken map[string]bool) string {
	unique := name
	for n := 2; taken[unique]; n++ {
		unique = fmt.Sprintf("%s-%d", name, n)
	}
	taken[unique] = true
	return unique
}

// listenersInUse returns the listeners that mosquitto would open. It also reports whether the file
// defines none, in which case mosquitto accepts only clients on this machine.
func (t *translator) listenersInUse() (all []*block, localOnly bool) {
	l := t.defaultListener
	port, address := t.global.get("port"), t.global.get("bind_address")
	if len(t.listeners) == 0 && port.value == "" && address.value == "" {
		return t.localListeners(), true
	}
	if len(t.flags.Ports) > 0 {
		t.warn(entry{from: "-p"}, "ignored, because the file defines its own listeners")
	}
	l.head = cmp.Or(port, address, opensDefaultListener(l))
	if l.head.value == "" {
		t.warnUnused(l, nil, "it precedes the first listener line of its file, and there is no default listener")
		return t.listeners, false
	}
	if port.value != "" && (atoi(port.value) < 1 || atoi(port.value) > math.MaxUint16) {
		t.fail(port, "want a port from 1 to 65535")
	}
	l.add("port", cmp.Or(port, entry{value: defaultPort, from: l.head.from}))
	if address.value != "" {
		l.add("bind_address", address)
	}
	return append(t.listeners, l), false
}

// opensDefaultListener returns a line that makes mosquitto open the default listener on port 1883
// in addition to the others, if there is one.
func opensDefaultListener(l *block) entry {
	// each directive, with the value that does not count
	for _, s := range [][2]string{
		{"bind_interface"},
		{"cafile"},
		{"capath"},
		{"certfile"},
		{"keyfile"},
		{"ciphers"},
		{"ciphers_tls1.3"},
		{"crlfile"},
		{"socket_domain"},
		{"password_file"},
		{"require_certificate", "false"},
		{"use_identity_as_username", "false"},
		{"use_subject_as_username", "false"},
		{"use_username_as_clientid", "false"},
		{"max_connections", "-1"},
		{"max_qos", "2"},
		{"protocol", "mqtt"},
		{"allow_zero_length_clientid", "true"},
	} {
		if e := l.get(s[0]); e.value != "" && e.value != s[1] {
			return e
		}
	}
	return entry{}
}

// localListeners returns the listeners of a file that defines none. They keep the security options
// of the default listener, and nothing else.
func (t *translator) localListeners() (all []*block) {
	isSecurity := func(name string) bool { return t.directives[name].scope == security }
	t.warnUnused(t.defaultListener, isSecurity, "the file has no listener or port line")
	ports := []entry{{value: defaultPort, from: fromDefault}}
	if len(t.flags.Ports) > 0 {
		ports = nil
	}
	for _, port := range t.flags.Ports {
		ports = append(ports, entry{value: strconv.Itoa(int(port)), from: "-p"})
	}
	for _, port := range ports {
		l := &block{head: port, entries: maps.Clone(t.defaultListener.entries)}
		maps.DeleteFunc(l.entries, func(name string, _ []entry) bool { return !isSecurity(name) })
		l.add("port", port)
		l.add("bind_address", entry{value: "localhost", from: "mosquitto's default without a listener"})
		all = append(all, l)
	}
	return all
}

// warnUnused warns about each directive in a block, unless isUsed accepts its name. isUsed may be
// nil.
func (t *translator) warnUnused(b *block, isUsed func(name string) bool, why string) {
	for _, name := range slices.Sorted(maps.Keys(b.entries)) {
		if isUsed == nil || !isUsed(name) {
			t.warn(b.get(name), "has no effect, as in mosquitto, because %s", why)
		}
	}
}

func (t *translator) translateAddress(prefix string, l *block) {
	if e := l.get("socket"); e.value != "" {
		t.set(prefix+"socket", e.value, e.from)
		isUsed := func(name string) bool { return name != "socket_domain" && name != "bind_interface" }
		t.warnUnused(l, isUsed, "the listener is a Unix socket")
		return
	}
	port, host, domain, device := l.get("port"), l.get("bind_address"), l.get("socket_domain"), l.get("bind_interface")
	t.set(prefix+"port", port.value, port.from)
	everywhere, known := map[string]string{"": "*", "ipv4": "0.0.0.0", "ipv6": "::"}[domain.value]
	if !known {
		t.fail(domain, "want ipv4 or ipv6")
	}
	address, _ := netip.ParseAddr(host.value) // a host name yields the zero Addr
	switch {
	case device.value != "":
		if address.IsUnspecified() {
			everywhere = address.String()
		}
		t.set(prefix+"bindAddress", t.interfaceHosts(device, everywhere, address), device.from)
	case host.value == "localhost" && domain.value != "":
		t.set(prefix+"bindAddress", map[string]string{"ipv4": "127.0.0.1", "ipv6": "::1"}[domain.value], host.from)
	default:
		t.set(prefix+"bindAddress", cmp.Or(host.value, everywhere), cmp.Or(host.from, domain.from, port.from))
		if address == netip.IPv6Unspecified() || domain.value == "ipv6" {
			t.set(prefix+"ipv6Only", "true", cmp.Or(host.from, domain.from))
		}
	}
}

// interfaceHosts returns the bindAddress for a bind_interface line. only is the address in the
// listener line, if there is one.
func (t *translator) interfaceHosts(device entry, family string, only netip.Addr) string {
	current, err := listen.InterfaceAddresses(family, device.value)
	if err != nil {
		t.warn(device, "%v; the listener waits for it", err)
	}
	switch {
	case only.IsValid() && !only.IsUnspecified():
		i := slices.IndexFunc(current, func(a string) bool { return strings.Split(a, "%")[0] == only.WithZone("").String() })
		if i >= 0 {
			return current[i]
		}
		// Binding to the address of another interface could expose the listener.
		if err == nil {
			t.fail(device, "the interface does not have the listener's address")
		}
		return only.String()
	// The addresses show the other checks that the listener is not reachable from the network.
	case err == nil && netip.MustParseAddr(current[0]).IsLoopback():
		return strings.Join(current, ",")
	}
	return family + "%" + device.value
}

func (t *translator) translateProtocol(prefix string, l *block) {
	switch e := l.get("protocol"); e.value {
	case "", "mqtt":
		t.warnUnused(l, func(name string) bool { return name != "websockets_origin" }, "the listener does not use WebSocket")
	case "websockets":
		t.set(prefix+"protocol", "websocket", e.from)
		var origins []string
		for _, origin := range l.entries["websockets_origin"] {
			origins = append(origins, origin.value)
		}
		t.set(prefix+"allowedOrigins", cmp.Or(strings.Join(origins, ","), "*"), cmp.Or(l.get("websockets_origin").from, fromDefault))
	default:
		t.fail(e, "want mqtt or websockets")
	}
	if e := l.get("enable_proxy_protocol"); e.value != "" {
		t.set(prefix+"proxyProtocolTrustedIPs", "0.0.0.0/0,::/0", e.from)
	}
	if e := l.get("accept_protocol_versions"); e.value != "" && !listsAll(e.value, ", \t", "3", "4", "5") {
		t.fail(e, "a listener cannot refuse MQTT versions; remove the line to accept all of them")
	}
}

// listsAll reports whether a list with the given separators contains every wanted item.
func listsAll(list, separators string, wanted ...string) bool {
	items := strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(separators, r) })
	return !slices.ContainsFunc(wanted, func(w string) bool { return !slices.Contains(items, w) })
}
