package mosquitto

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

func (t *translator) translateTLS(prefix string, l *block) {
	cert, key, required := l.get("certfile"), l.get("keyfile"), l.get("require_certificate")
	ca := cmp.Or(l.get("cafile"), l.get("capath"))
	if usesProxyCertificates(l) {
		t.translateProxyCertificates(prefix, l)
		return
	}
	if cert.value == "" || key.value == "" {
		if !required.isTrue() {
			required = entry{}
		}
		others := cmp.Or(l.get("crlfile"), l.get("tls_version"), l.get("ciphers"), l.get("ciphers_tls1.3"), identityOf(l))
		if e := cmp.Or(cert, key, ca, required, others); e.value != "" {
			t.fail(e, "the listener needs both certfile and keyfile, or it would accept connections without TLS; "+
				"add them, or move the line below the listener that has them")
		}
		return
	}
	if e := l.get("tls_version"); e.value != "" {
		version, err := oneOf("tlsv1.3", "1.3", "tlsv1.2", "1.2", "tlsv1.1", "1.1", "tlsv1", "1.0")(e.value)
		if err != nil {
			t.fail(e, "%v", err)
		}
		t.set(prefix+"tlsMinVersion", version, e.from)
	}
	if e := l.get("ciphers"); e.value != "" {
		t.set(prefix+"ciphers", e.value, e.from)
	}
	suites := l.get("ciphers_tls1.3")
	t.use(suites)
	if suites.value != "" &&
		!listsAll(suites.value, ":", "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256") {
		t.fail(suites, "the TLS 1.3 cipher suites cannot be restricted; remove the line to allow AES-GCM and ChaCha20")
	}
	t.translateCAs(prefix, l)
}

// usesProxyCertificates reports whether a listener requires certificates that a load balancer has
// verified, as mosquitto 2.1 can.
func usesProxyCertificates(l *block) bool {
	return l.get("enable_proxy_protocol").value == "2" && l.get("require_certificate").isTrue() && !l.has("certfile") && !l.has("keyfile")
}

func (t *translator) translateProxyCertificates(prefix string, l *block) {
	required := l.get("require_certificate")
	t.set(prefix+"requireCertificate", "true", required.from)
	t.set(prefix+"proxyProtocolCertificates", "true", required.from)
	if e := l.get("use_subject_as_username"); e.isTrue() {
		t.fail(e, "a PROXY header carries only the common name; replace the line with use_identity_as_username true")
	}
	t.bypassAll(l, []string{"cafile", "capath", "ciphers", "ciphers_tls1.3", "crlfile", "tls_version"},
		"the load balancer terminates TLS", "configure it there, and remove the line")
}

// translateCAs handles the CAs of a TLS listener. They always complete the server's chain, but
// mosquitto asks clients for a certificate only if it requires one.
func (t *translator) translateCAs(prefix string, l *block) {
	for _, s := range [][2]string{{"cafile", "caFile"}, {"capath", "caDir"}} {
		if e := l.get(s[0]); e.value != "" {
			t.set(prefix+s[1], e.value, e.from)
		}
	}
	ca, crl, required := cmp.Or(l.get("cafile"), l.get("capath")), l.get("crlfile"), l.get("require_certificate")
	if !required.isTrue() {
		if ca.value != "" {
			t.set(prefix+"caForChainOnly", "true", cmp.Or(required.from, fromDefault))
		}
		t.bypassAll(l, []string{"crlfile"}, "require_certificate is not true", "add require_certificate true")
		return
	}
	if ca.value == "" {
		t.fail(required, "set cafile or capath to the CAs that issue client certificates")
	}
	t.set(prefix+"requireCertificate", "true", required.from)
	if crl.value != "" {
		t.set(prefix+"crlFile", crl.value, crl.from)
	}
}

// identityOf returns the line that makes a listener take user names from certificates, if there is
// one. The line's value is replaced by the value for certificateUser.
func identityOf(l *block) entry {
	for _, s := range [][2]string{{"use_identity_as_username", "commonName"}, {"use_subject_as_username", "subject"}} {
		if e := l.get(s[0]); e.isTrue() {
			return e.with(s[1])
		}
	}
	return entry{}
}

// translateAccess decides who may connect to a listener, and which ACL file applies.
func (t *translator) translateAccess(prefix string, l *block, localOnly bool) {
	options := t.securityOf(l)
	// A listener has its own files with per_listener_settings, and with plugin_use.
	own := func(name string) entry { return cmp.Or(l.get(name), t.global.get(name)) }
	for _, s := range [][2]string{{"password_file", "passwordFile"}, {"acl_file", "aclFile"}} {
		e := l.get(s[0])
		if shared := t.global.get(s[0]); e.value != "" && shared.value != "" {
			t.fail(e, "a listener cannot combine this file with the one at %s; merge the files", shared.from)
		}
		if e.value != "" {
			t.offer(prefix+s[1], e.value, e.from)
		}
	}
	t.use(own("acl_file"))
	if e := t.global.get("check_retain_source"); e.isTrue() && own("acl_file").value != "" {
		t.fail(e, "not supported, and ignoring it would weaken security; remove the line, and when you revoke a user's access, "+
			"delete its retained messages with rocketmqtt retained clear -c %s FILTER", termtext.ShellWord(t.Path))
		delete(t.global.entries, e.name) // report it only once
	}
	anonymous := t.override(l.get("listener_allow_anonymous"), options.get("allow_anonymous"))
	if anonymous.value == "" && localOnly {
		anonymous = entry{value: "true", from: fromNoListener}
	}
	t.translateLogin(prefix, l, own("password_file"), anonymous)

	merged := newBlock(l.head)
	merged.add("allow_zero_length_clientid", options.get("allow_zero_length_clientid"))
	merged.add("auto_id_prefix", t.override(l.get("listener_auto_id_prefix"), options.get("auto_id_prefix")))
	t.setDirect(prefix, merged, security)
}

// override returns a listener's own line if it has one, and otherwise the general line.
func (t *translator) override(own, general entry) entry {
	switch own.value {
	case "":
		return general
	case general.value:
		t.use(general)
	default:
		t.bypass(general, "%s overrides it; keep only one of them", own.mention())
	}
	return own
}

func (t *translator) translateLogin(prefix string, l *block, passwords, anonymous entry) {
	identity, nameAsID := identityOf(l), l.get("use_username_as_clientid")
	if subject := l.get("use_subject_as_username"); subject.isTrue() && subject.from != identity.from {
		t.bypass(subject, "%s overrides it; keep only one of them", l.get(identity.name).mention())
	}
	if !anonymous.isTrue() { // every case below honors that
		t.use(anonymous)
	}

	switch {
	// The certificate replaces the password, and no other client is accepted.
	case identity.value != "" && (l.has("certfile") || usesProxyCertificates(l)):
		if !l.get("require_certificate").isTrue() {
			t.fail(identity, "it needs require_certificate true, or no client could connect")
		}
		t.set(prefix+"login", "certificate", identity.from)
		t.set(prefix+"certificateUser", identity.value, identity.from)
		certificates := l.get(identity.name).mention()
		t.bypass(passwords, "%s admits clients by their certificates alone; to require a password too, remove that line", certificates)
		t.bypass(anonymous, "%s admits only clients with a certificate; to admit others, add a listener without it", certificates)
	// With use_username_as_clientid, a client without a user name has no client ID.
	case passwords.value != "" && (!anonymous.isTrue() || nameAsID.isTrue()):
		t.use(passwords)
		t.set(prefix+"login", "file", passwords.from)
		t.bypass(anonymous, "%s refuses clients without a user name; keep only one of them", nameAsID.mention())
	case passwords.value != "":
		t.use(passwords)
		t.set(prefix+"login", "file,anonymous", anonymous.from)
		t.set(prefix+"allowAnonymous", "true", anonymous.from)
	case anonymous.isTrue():
		t.set(prefix+"login", "anonymous", anonymous.from)
		t.set(prefix+"allowAnonymous", "true", anonymous.from)
		t.set(prefix+"trustUsername", "true", fromDefault)
	default: // every client is refused
		t.set(prefix+"allowAnonymous", "false", cmp.Or(anonymous.from, l.head.from))
	}
}
