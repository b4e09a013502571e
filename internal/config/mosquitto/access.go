package mosquitto

import (
	"cmp"
	"slices"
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
		if e := cmp.Or(cert, key, ca, required); e.value != "" {
			t.fail(e, "the listener needs both certfile and keyfile, or it would accept connections without TLS")
		}
		tlsOnly := map[string]bool{"crlfile": true, "tls_version": true, "ciphers": true, "ciphers_tls1.3": true}
		tlsOnly[identityOf(l).name] = true
		t.warnUnused(l, func(name string) bool { return !tlsOnly[name] }, "the listener does not use TLS")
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
	if e := l.get("ciphers_tls1.3"); e.value != "" &&
		!listsAll(e.value, ":", "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256") {
		t.fail(e, "the TLS 1.3 cipher suites cannot be restricted; remove the line to allow AES-GCM and ChaCha20")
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
		t.fail(e, "a PROXY header carries only the common name; use use_identity_as_username")
	}
	unused := []string{"cafile", "capath", "crlfile", "tls_version", "ciphers", "ciphers_tls1.3"}
	t.warnUnused(l, func(name string) bool { return !slices.Contains(unused, name) }, "the load balancer terminates TLS")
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
		if crl.value != "" {
			t.warn(crl, "has no effect, as in mosquitto, because require_certificate is not true")
		}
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
			return entry{e.name, s[1], e.from}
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
			t.set(prefix+s[1], e.value, e.from)
		}
	}
	if e := t.global.get("check_retain_source"); e.isTrue() && own("acl_file").value != "" {
		t.fail(e, "not supported, and ignoring it would weaken security; remove the line, and clear a user's retained "+
			"messages with rocketmqtt retained clear when you revoke its access")
		delete(t.global.entries, e.name) // report it only once
	}
	anonymous := cmp.Or(l.get("listener_allow_anonymous"), options.get("allow_anonymous"))
	if anonymous.value == "" && localOnly {
		anonymous = entry{value: "true", from: "mosquitto's default without a listener"}
	}
	t.translateLogin(prefix, l, own("password_file"), anonymous)

	merged := newBlock(l.head)
	merged.add("allow_zero_length_clientid", options.get("allow_zero_length_clientid"))
	merged.add("auto_id_prefix", cmp.Or(l.get("listener_auto_id_prefix"), options.get("auto_id_prefix")))
	t.setDirect(prefix, merged, security)
}

func (t *translator) translateLogin(prefix string, l *block, passwords, anonymous entry) {
	identity := identityOf(l)
	switch {
	// The certificate replaces the password, and no other client is accepted.
	case identity.value != "" && (l.has("certfile") || usesProxyCertificates(l)):
		if !l.get("require_certificate").isTrue() {
			t.fail(identity, "it needs require_certificate true, or no client could connect")
		}
		t.set(prefix+"login", "certificate", identity.from)
		t.set(prefix+"certificateUser", identity.value, identity.from)
	// With use_username_as_clientid, a client without a user name has no client ID.
	case passwords.value != "" && (!anonymous.isTrue() || l.get("use_username_as_clientid").isTrue()):
		t.set(prefix+"login", "file", passwords.from)
	case passwords.value != "":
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
