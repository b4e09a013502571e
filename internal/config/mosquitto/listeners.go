package mosquitto

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const defaultPort = "1883"

// beginListener handles "listener PORT [HOST]" and "listener 0 SOCKET".
func (t *translator) beginListener(at *position, e entry) {
	if len(t.listeners) >= config.MaxSections {
		t.fail(e, "a configuration may have at most %d listeners", config.MaxSections)
	}
	at.listener = newBlock(e)
	t.listeners = append(t.listeners, at.listener)
	t.reportExtraWords(e, 2)
	args := append(words(e.value), "", "")
	switch port, err := strconv.ParseUint(args[0], 10, 16); {
	case err != nil:
		t.fail(e, "want a port from 1 to 65535 and optionally an address, or 0 and the path of a Unix socket")
	case port == 0 && args[1] == "":
		t.fail(e, "port 0 needs the path of a Unix socket")
	case port == 0:
		at.listener.add("socket", e.with(fsutil.Abs(args[1])))
	default:
		at.listener.add("port", e.with(strconv.FormatUint(port, 10)))
		if args[1] != "" {
			at.listener.add("bind_address", e.with(args[1]))
		}
	}
}

func (t *translator) translateListeners() {
	// The files are global keys if all listeners share them, so that check and explain find them.
	for _, s := range [][2]string{{"password_file", "passwordFile"}, {"acl_file", "aclFile"}} {
		if e := t.global.get(s[0]); e.value != "" {
			t.offer(s[1], e.value, e.from)
		}
	}
	t.use(t.global.get("per_listener_settings"), t.global.get("check_retain_source"))
	all, localOnly := t.listenersInUse()
	taken := map[string]bool{}
	for _, l := range all {
		if e := l.get("protocol"); e.value == "http_api" {
			t.skipListener(l, e)
			continue
		}
		prefix := "listener." + uniqueName(cmp.Or(l.get("port").value, "unix"), taken) + "."
		t.opened = append(t.opened, openedListener{l, prefix})
		t.translateAddress(prefix, l)
		t.translateProtocol(prefix, l)
		t.translateTLS(prefix, l)
		t.translateAccess(prefix, l, localOnly)
		t.setDirect(prefix, l, perListener)
	}
	if t.opened == nil {
		for _, d := range securityDirectives() {
			t.bypass(t.global.get(d.name()), "the file has no listener for MQTT; add one")
		}
	}
}

// skipListener reports a listener for mosquitto's HTTP API, and its options.
func (t *translator) skipListener(l *block, protocol entry) {
	t.warn(protocol, "the listener is skipped, because mosquitto's HTTP API is not supported; remove it, and serve our API "+
		"with --set consolePort=%s", cmp.Or(l.get("port").value, "PORT"))
	t.use(protocol)
	skipped := cause{text: "has no effect, because the listener at " + l.head.from + " is skipped; remove the line", harmless: true}
	for _, lines := range l.entries {
		for _, e := range lines {
			t.explain(e, skipped)
		}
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
		t.warn(entry{from: "-p"}, "ignored, because the file defines its own listeners; add a listener line instead")
	}
	l.head = cmp.Or(port, address, opensDefaultListener(l))
	if l.head.value == "" {
		t.bypassAll(l, l.names(), "it precedes the first listener line of its file, and there is no default listener",
			"move it below the listener line that it is meant for")
		// Listeners refuse anonymous clients by default.
		if from := l.get("allow_anonymous").from; from != "" {
			t.causes[from] = cause{text: t.causes[from].text, harmless: true}
		}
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
	t.bypassAll(t.defaultListener, slices.DeleteFunc(t.defaultListener.names(), isSecurity), "the file has no listener or port line",
		"add a line such as listener 1883 localhost above it")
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
		l.add("bind_address", entry{value: "localhost", from: fromNoListener})
		all = append(all, l)
	}
	return all
}

func (t *translator) translateAddress(prefix string, l *block) {
	if e := l.get("socket"); e.value != "" {
		t.set(prefix+"socket", e.value, e.from)
		t.bypassAll(l, []string{"bind_interface", "socket_domain"}, "the listener is a Unix socket", "remove the line")
		return
	}
	t.recognizeInterface(l)
	port, host, domain, device := l.get("port"), l.get("bind_address"), l.get("socket_domain"), l.get("bind_interface")
	t.set(prefix+"port", port.value, port.from)
	everywhere, known := map[string]string{"": "*", "ipv4": "0.0.0.0", "ipv6": "::"}[domain.value]
	if !known {
		t.fail(domain, "want ipv4 or ipv6")
	}
	address, _ := netip.ParseAddr(host.value) // a host name yields the zero Addr
	t.checkAddressLines(l, address)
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
		switch {
		case address == netip.IPv6Unspecified(), domain.value == "ipv6" && host.value == "":
			t.set(prefix+"ipv6Only", "true", cmp.Or(host.from, domain.from))
		case domain.value == "ipv6": // the key may be redundant, which is not the fault of a line
			t.set(prefix+"ipv6Only", "true", fromDefault)
		}
	}
}

// recognizeInterface turns the address of a WebSocket listener into a bind_interface line if it
// names an interface, which is how mosquitto 2.0 reads it. In mosquitto 2.1, it can be a host name.
func (t *translator) recognizeInterface(l *block) {
	host := l.get("bind_address")
	if l.get("protocol").value != "websockets" || host.value == "" || l.has("bind_interface") {
		return
	}
	switch _, err := net.InterfaceByName(host.value); {
	case err == nil:
		delete(l.entries, "bind_address")
		l.add("bind_interface", host)
	case host.value != "localhost" && !strings.ContainsAny(host.value, ".:"):
		t.warn(host, "there is no such interface now, so it is also tried as a host name; "+
			"write bind_interface %s on a line of its own instead, or use an IP address", host.value)
	}
}

// checkAddressLines decides which of the lines that choose a listener's address take effect.
// address is valid if the listener has an IP address.
func (t *translator) checkAddressLines(l *block, address netip.Addr) {
	host, domain, device := l.get("bind_address"), l.get("socket_domain"), l.get("bind_interface")
	isName := host.value != "" && !address.IsValid()
	t.use(host)
	if isName && device.value != "" {
		t.fail(host, "the host name has no effect, because %s overrides it; keep only one of them", device.mention())
	}

	contradicts := address.IsValid() && address.Is4() != (domain.value == "ipv4")
	if contradicts || (isName && host.value != "localhost" && device.value == "") {
		t.bypass(domain, "the address of %s overrides it; write an IP address of the wanted kind there", host.mention())
	} else {
		t.use(domain)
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
			t.fail(device, "the interface does not have the listener's address; keep only one of them")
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
		t.bypassAll(l, []string{"websockets_origin"}, "the listener does not use WebSocket",
			"move the line to a listener that has protocol websockets")
	case "websockets":
		t.set(prefix+"protocol", "websocket", e.from)
		t.use(l.entries["websockets_origin"]...)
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
		if atoi(e.value) <= 0 {
			t.fail(e, "every value turns the PROXY protocol on, so a client can claim any address; to turn it off, remove the line")
		}
	}
	versions := l.get("accept_protocol_versions")
	t.use(versions)
	if versions.value != "" && !listsAll(versions.value, ", \t", "3", "4", "5") {
		t.fail(versions, "a listener cannot refuse MQTT versions; remove the line to accept all of them")
	}
}

// listsAll reports whether a list with the given separators contains every wanted item.
func listsAll(list, separators string, wanted ...string) bool {
	items := strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(separators, r) })
	return !slices.ContainsFunc(wanted, func(w string) bool { return !slices.Contains(items, w) })
}
