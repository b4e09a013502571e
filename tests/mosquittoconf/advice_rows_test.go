//go:build mosquitto || long

package mosquittoconf

import (
	"net/http"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	first     = "listener ${mqtt} 127.0.0.1|"
	second    = "listener ${mqtt2} 127.0.0.1|"
	open      = first + "allow_anonymous true|"
	serverTLS = "certfile server.crt|keyfile server.key|"
	secure    = "listener ${tls} 127.0.0.1|" + serverTLS
	verified  = secure + "cafile ca.crt|require_certificate true|"
	identity  = verified + "use_identity_as_username true|"
	proxied   = first + "enable_proxy_protocol 2|require_certificate true|"
	// This bridge is never started.
	connection = open + "connection b|address 127.0.0.1:1|"
	bridged    = connection + "topic #|"

	keepOne = "overrides it; keep only one of them"
)

// These are the personas that a listener without TLS admits.
var (
	withPassword = []string{"ann", "bob with a forbidden will"}
	everybody    = []string{
		"anonymous", "anonymous without ID", "ann", "bob with a forbidden will", "wrong password", "no password", "stranger",
	}
)

func allAdvice() []advice {
	return slices.Concat(syntaxAdvice(), unsupportedAdvice(), listenerAdvice(), tlsAdvice(), accessAdvice(), bridgeAdvice(),
		pluginAdvice(), goAuthAdvice(), storeAdvice())
}

// fix is advice that promises only that the file loads.
func fix(conf, says string, edit ...string) advice { return advice{conf: conf, says: says, edit: edit} }

// replace is like fix for a line that is added to conf, and then replaced.
func replace(conf, line, says, better string) advice { return fix(conf+line, says, line, better) }

func (a advice) and(then func(*run)) advice { a.then = then; return a }

func admits(listener string, names ...string) func(*run) {
	return func(r *run) { r.expectAdmitted(listener, names...) }
}

// enforcesACL checks that the file acl applies to the first listener.
func enforcesACL(r *run) {
	r.expectPublish("mqtt", ann, "news", true)
	r.expectPublish("mqtt", ann, "secret", false)
}

func syntaxAdvice() []advice {
	included := func(r *run) {
		r.write("d/a.conf", []byte("include_dir e"))
		r.write("e/a.conf", []byte("acl_file acl"))
	}
	return []advice{
		replace(open, "acl_fil acl", "unknown directive; did you mean acl_file?", "acl_file acl").and(enforcesACL),
		replace(open, "only_my_devices true", "unknown directive; remove the line", ""),
		replace(open, strings.Repeat(second, config.MaxSections), "a configuration may have at most 1000 listeners", ""),
		replace(open, "maxConn=5", "want a mosquitto directive in lowercase, a space and a value", "max_connections 5"),
		replace(open, "persistence", "the value is missing", "persistence true"),
		replace(open, "pid_file \xe4", "save it as UTF-8, without control characters", "pid_file ä"),
		replace(open, "persistence yes", "want true or false", "persistence true"),
		replace(open, "max_keepalive 1m", "counts as 1, as in mosquitto", "max_keepalive 60"),
		replace(open, "max_packet_size 2000 KB", "is ignored, as in mosquitto; remove the rest", "max_packet_size 2000"),
		replace(open, "persistent_client_expiration 14", "want a number followed by h (hours)", "persistent_client_expiration 14d"),
		replace(open, "log_facility 8", "want a number from 0 to 7", "log_dest syslog|log_facility 7"),
		replace(open, "log_dest file", "want a path after file", "log_dest file log"),
		replace(open, "log_dest dlt|log_dest mail|log_type some", "dlt is not supported", ""),
		replace(open+"log_dest file a|", "log_dest file b", "keep only one of the lines", ""),
		replace(open+"log_dest stdout|", "log_dest none", keepOne, ""),
		replace(open, "websockets_headers_size 70000", "lowered to 65536", "websockets_headers_size 65536"),
		replace(open, "log_dest stdout file log", "give each value a line of its own",
			"log_dest stdout|log_dest file log").and(func(r *run) {
			testutil.Eventually(r.t, "both logs", func() bool { return r.read("log") != "" && r.read("output") != "" })
		}),
		replace(open+"acl_file acl|", "acl_file other", "it is already set at mosquitto.conf:3; keep only one of the lines", "").
			and(enforcesACL),
		fix(open+"per_listener_settings true", "it must come before all other security options",
			"per_listener_settings true", "", first, "per_listener_settings true|"+first).and(admits("mqtt", everybody...)),
		{
			conf: open + "include_dir d", prepare: included, says: "as in mosquitto; move the line there",
			edit: []string{"include_dir d", "include_dir d|include_dir e"}, follow: func(r *run, _ string) { r.write("d/a.conf", nil) },
			then: enforcesACL,
		},
		{
			conf: open + "sys_interval 5|include_dir d", prepare: func(r *run) { r.write("d/a.conf", []byte("sys_interval 7")) },
			says: "is overridden by",
		},
	}
}

func unsupportedAdvice() []advice {
	const harmless = "autosave_interval 1|allow_duplicate_messages true|upgrade_outgoing_qos true|" +
		"set_tcp_nodelay false|retain_expiry_interval 1|retry_interval 1|log_timestamp_format %H|websockets_log_level 1|" +
		"auth_plugin_deny_special_chars false|max_topic_alias_broker 1|http_dir /|dhparamfile dh|disable_client_cert_date_checks true|" +
		"local_username u|bridge_receive_maximum 1|bridge_tcp_keepalive 1 1 1|bridge_reload_type lazy"
	withFlag := func(line, says, better, flag string) advice {
		a := replace(open+"persistence true|", line, says, better)
		a.follow = func(r *run, _ string) { r.addFlags(r.expand("--set " + flag)) }
		return a
	}
	limitsPayload := func(r *run) {
		c := r.mustConnect("mqtt", "big")
		c.subscribe(1, "size")
		c.publish("size", strings.Repeat("x", 101), false)
		c.publish("size", "small", false)
		c.expectMessages("size=small")
	}
	return []advice{
		replace(bridged, harmless, "autosave_interval: ignored", ""),
		withFlag("max_inflight_bytes 100000", "highWater limits", "", "highWater=100000"),
		withFlag("max_queued_bytes 1000000000", "max_packet_size 1000000, and --set retentionBytes=SIZE", "max_packet_size 1000000",
			"retentionBytes=1GB"),
		withFlag("memory_limit 1000000", "--set memoryLimit=SIZE limits the whole process", "", "memoryLimit=256MB"),
		withFlag("enable_control_api true", "--set consolePort=9091 serves the HTTP API", "", "consolePort=${console}").and(servesAPI),
		replace(open, "max_packet_size 100", "message_size_limit can be lower", "message_size_limit 100").and(limitsPayload),
		replace(open, "mount_point a/", "confine the clients to their topics with acl_file", "acl_file acl").and(enforcesACL),
		replace(first, "psk_hint h|psk_file keys", "use certificates or passwords instead of TLS-PSK", "password_file passwd").
			and(admits("mqtt", withPassword...)),
		fix(identity+"tls_keyform engine|tls_engine pkcs11", "put the key in a PEM file", "tls_keyform engine|tls_engine pkcs11", "").
			and(admits("tls", "certificate", "certificate and password", "revoked certificate")),
		replace(open, "proxy_protocol_v2_require_tls true", "accept only TLS, and remove the line", ""),
		replace(open, "accept_protocol_versions 5", "remove the line to accept all of them", "").and(func(r *run) {
			r.mustConnect("mqtt", "old", mqtttest.V311)
		}),
		replace(bridged, "bridge_require_ocsp true", "remove the line to connect without checking for revocation", ""),
		replace(bridged, "bridge_ciphers HIGH", "on the remote broker, and remove the line", ""),
	}
}

func servesAPI(r *run) {
	broker.MustCall(r.t, "127.0.0.1:"+r.ports["console"], http.MethodGet, "/openapi.json", "")
}

func listenerAdvice() []advice {
	const anonymous, api = "allow_anonymous true|", "listener ${console} 127.0.0.1|protocol http_api|max_qos 1"
	limitsQoS := func(r *run) {
		if qos := r.mustConnect("mqtt", "a").ack.MaximumQoS; qos == nil || *qos != 1 {
			r.t.Errorf("the maximum QoS is %v", qos)
		}
	}
	both := func(r *run) { r.mustConnect("mqtt", "a"); r.mustConnect("mqtt2", "b") }
	return []advice{
		replace(anonymous, "listener localhost", "want a port from 1 to 65535 and optionally an address", first),
		replace(anonymous, "listener 0", "port 0 needs the path of a Unix socket", "listener 0 ${unix}").and(admits("unix", everybody...)),
		replace(anonymous, "port 0", "port: want a port from 1 to 65535", "port ${mqtt}"),
		replace(open, "protocol ws", "want mqtt or websockets", "protocol mqtt"),
		replace(open, "socket_domain 4", "want ipv4 or ipv6", "socket_domain ipv4"),
		replace(anonymous+"listener 0 s|", "socket_domain ipv4", "is a Unix socket; remove the line", ""),
		replace(anonymous, "port ${mqtt}|port ${mqtt2}", "or write a listener line for each port", first+second).and(both),
		fix(anonymous+"listener ${mqtt} ::1|socket_domain ipv4", "write an IP address of the wanted kind there", "::1", "127.0.0.1").
			and(admits("mqtt", everybody...)),
		replace(anonymous+"listener ${mqtt} localhost|", "bind_interface none0", "the host name has no effect", "").
			and(admits("mqtt", everybody...)),
		fix(anonymous+"listener ${mqtt} 192.0.2.1|bind_interface ${loopback}", "the listener's address; keep only one of them",
			" 192.0.2.1", "").
			and(admits("mqtt", everybody...)),
		fix(anonymous+"listener ${ws} none0|protocol websockets", "on a line of its own instead, or use an IP address",
			" none0", "|bind_interface ${loopback}").
			and(admits("ws", "anonymous", "ann", "stranger")),
		replace(open, "enable_proxy_protocol 0", "to turn it off, remove the line", "").and(admits("mqtt", everybody...)),
		fix("max_qos 1", "add a line such as listener 1883 localhost above it", "max_qos", anonymous+"listener ${mqtt} localhost|max_qos").
			and(limitsQoS),
		fix(open+"websockets_origin https://a|listener ${ws} 127.0.0.1|protocol websockets", "a listener that has protocol websockets",
			"websockets_origin https://a|", "", "protocol websockets", "protocol websockets|websockets_origin https://a").and(admits("ws")),
		{
			conf: open, args: []string{"-p", "${mqtt2}"}, says: "add a listener line instead", edit: []string{first, first + second},
			follow: func(r *run, _ string) { r.command = r.command[:3] }, then: both,
		},
		{
			conf: open + api, says: "remove it, and serve our API with --set consolePort=${console}", edit: []string{api, ""},
			follow: func(r *run, output string) { r.addFlags(r.find(`(--set consolePort=\d+)`, output)) }, then: servesAPI,
		},
		replace(anonymous, api, "the file has no listener for MQTT; add one", first).and(admits("mqtt", everybody...)),
	}
}

func tlsAdvice() []advice {
	const anonymous, byName = "allow_anonymous true|", "use_identity_as_username true"
	certificates := admits("tls", "certificate", "certificate and password", "revoked certificate")
	return []advice{
		fix(anonymous+"listener ${tls} 127.0.0.1|certfile server.crt", "needs both certfile and keyfile", "certfile server.crt", serverTLS).
			and(func(r *run) { r.mustConnect("tls", "a") }),
		fix(anonymous+secure+"require_certificate true", "set cafile or capath", "require", "cafile ca.crt|require").and(certificates),
		replace(secure+"cafile ca.crt|", byName, "it needs require_certificate true", byName+"|require_certificate true").and(certificates),
		fix(anonymous+secure+"cafile ca.crt|crlfile ca.crl", "add require_certificate true", "crlfile", "require_certificate true|crlfile").
			and(admits("tls", "certificate", "certificate and password")),
		fix("password_file passwd|"+first+byName+"|"+verified, "or move the line below the listener that has them",
			byName+"|", "", verified, identity).and(certificates),
		replace(identity, "tls_version 1.3", "want tlsv1.3 or tlsv1.2", "tls_version tlsv1.3"),
		replace(identity, "ciphers_tls1.3 TLS_AES_256_GCM_SHA384", "remove the line to allow AES-GCM and ChaCha20", "").and(certificates),
		replace(proxied, "use_subject_as_username true", "replace the line with "+byName, byName),
		replace(proxied+byName+"|", "crlfile ca.crl", "configure it there, and remove the line", ""),
		fix(identity+"use_subject_as_username true|acl_file acl", keepOne, byName, "").and(func(r *run) {
			// The ACL file allows this only to the subject.
			r.expectPublish("tls", persona{certificate: "bob"}, "secret", true)
		}),
		fix("password_file passwd|"+identity, "to require a password too, remove that line", byName, "").
			and(admits("tls", "certificate and password")),
		{
			conf: anonymous + identity, says: "to admit others, add a listener without it", edit: []string{anonymous, open},
			remains: []string{"can take over the session"}, then: admits("mqtt", everybody...),
		},
	}
}

func accessAdvice() []advice {
	const passwords = "password_file passwd|"
	return []advice{
		fix(first, "configure a password file, or allow anonymous clients", first, first+passwords).and(admits("mqtt", withPassword...)),
		fix(passwords+first+"allow_anonymous false|"+second+"allow_anonymous true",
			"or write listener_allow_anonymous instead, after each listener line",
			"allow_anonymous false", "listener_allow_anonymous false", "allow_anonymous true",
			"listener_allow_anonymous true").and(func(r *run) {
			r.expectAdmitted("mqtt", withPassword...)
			r.expectAdmitted("mqtt2", slices.Concat(everybody[:2], withPassword)...)
		}),
		replace(passwords+"allow_anonymous false|"+first, "listener_allow_anonymous true", keepOne, "").
			and(admits("mqtt", withPassword...)),
		replace(passwords+open, "use_username_as_clientid true", "without a user name; keep only one of them", "").
			and(admits("mqtt", slices.Concat(everybody[:2], withPassword)...)),
		fix("per_listener_settings true|acl_file acl|"+open, "move it below the listener line that it is meant for",
			"acl_file acl|", "", open, open+"acl_file acl").and(enforcesACL),
		{
			conf: open + "acl_file acl|check_retain_source true", says: "rocketmqtt retained clear -c mosquitto.conf FILTER",
			edit: []string{"check_retain_source true", ""},
			then: func(r *run) {
				c := r.mustConnect("mqtt", "a")
				c.publish("state/old", "old", true)
				r.shell("rocketmqtt retained clear -c mosquitto.conf 'state/#' --yes")
				c.subscribe(1, "state/#")
				c.publish("state/new", "new", false)
				c.expectMessages("state/new=new")
			},
		},
	}
}

func bridgeAdvice() []advice {
	const live = open + "connection b|address ${remote}|"
	forwardsOnlyOpen := func(r *run) {
		remote := r.handshake(mqtttest.Dial(r.t, r.remote.TCP, mqtt.V5).Net(), mqtttest.Hello("remote"))
		remote.subscribe(1, "home/#")
		local := r.mustConnect("mqtt", "local")
		local.publish("home/private", "x", false)
		local.publish("home/open", "x", false)
		remote.expectMessages("home/open=x")
	}
	const exclusion = "topic home/# out 1|topic !home/private out 1"
	const example, wanted = "such as 'topic home/NAME/# out 1'", "topic home/open/# out 1"
	return []advice{
		replace(live, exclusion, "replace both with a list of the wanted topics, "+example, wanted).and(forwardsOnlyOpen),
		replace(live, "topic home/# out 1 except home/private", "replace it with a list of the wanted topics, "+example, wanted).
			and(forwardsOnlyOpen),
		replace(open, "topic #", "it must follow a connection line in the same file", "connection b|address 127.0.0.1:1|topic #"),
		fix(connection, "needs an address line and at least one topic line", connection, bridged),
		replace(bridged, "connection b|address 127.0.0.1:2|topic #", "the name is already used",
			"connection c|address 127.0.0.1:2|topic #"),
		replace(connection, "topic a up", "want in, out or both after the pattern", "topic a out"),
		replace(connection, "topic a out 3", "want a QoS of 0, 1 or 2", "topic a out 2"),
		replace(connection, `topic a"b`, "cannot contain a double quote", "topic ab"),
		replace(bridged, "bridge_session_expiry_interval 1h", "want a number of seconds",
			"bridge_protocol_version mqttv50|bridge_session_expiry_interval 3600"),
		replace(bridged+"bridge_cafile ca.crt|", "bridge_tls_version tlsv1.1", "raised to tlsv1.2", "bridge_tls_version tlsv1.2"),
		replace(bridged+"notifications_local_only true|", "notifications false", keepOne, ""),
		replace(bridged, "remote_password p", "remote_username is missing; add that line", "remote_password p|remote_username u"),
		// The bridge connects to its own broker, whose CA is only in the directory.
		replace(open+secure+"connection b|address 127.0.0.1:${tls}|topic x out 1 a/ b/|bridge_cafile cert.pem|",
			"bridge_tls_use_os_certs true",
			"replace this line with one such as bridge_capath /etc/ssl/certs", "bridge_capath capath").and(func(r *run) {
			c := r.mustConnect("mqtt", "a")
			c.subscribe(1, "b/x")
			c.publish("a/x", "bridged", false)
			c.expectMessages("b/x=bridged")
		}),
	}
}

func storeAdvice() []advice {
	return []advice{
		fix(open+"persistence false|persistence_file a.db", "to keep sessions and messages, remove that line",
			"persistence false|", "").and(func(r *run) {
			retainState(r)
			r.stop()
			r.start()
			hasState(r)
		}),
		{
			conf: bridged + "remote_username u|remote_password p|acl_file acl", says: "To use it without that file, add --save DIR",
			follow: func(r *run, _ string) {
				r.shell("rocketmqtt check -c mosquitto.conf --save saved")
				r.writeConf("")
				r.command[2] = "saved"
			},
			then: enforcesACL,
		},
	}
}

func retainState(r *run) {
	c := r.mustConnect("mqtt", "keeper")
	c.publish("state", "kept", true)
	c.leave()
}

func hasState(r *run) {
	c := r.mustConnect("mqtt", "reader")
	c.subscribe(1, "state")
	c.expectMessages("state=kept")
}
