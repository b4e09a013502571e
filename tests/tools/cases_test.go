//go:build mosquitto || long

package tools

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func allCases() []testCase {
	cases := slices.Concat(pubCases(), subCases(), formatCases())
	for _, c := range usageCases() { // both tools share their parser
		c.line = "pub -t a -m x " + c.line
		cases = append(cases, c)
	}
	for _, c := range slices.Concat(connectionCases(), tlsCases()) {
		for _, start := range []string{"pub -t a -m x ", "sub -t a -C 1 "} {
			both := c
			both.line, both.messages = start+c.line, []mqtt.Publish{message("a", "x")}
			cases = append(cases, both)
		}
	}
	return cases
}

func plain(s script, lines ...string) (cases []testCase) {
	for _, line := range lines {
		cases = append(cases, testCase{line: line, script: s})
	}
	return cases
}

func message(topic, payload string) mqtt.Publish {
	return mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload)}
}

func withQoS(m mqtt.Publish, qos byte, id uint16) mqtt.Publish {
	m.QoS, m.PacketID = qos, id
	return m
}

func retained(m mqtt.Publish) mqtt.Publish {
	m.Retain = true
	return m
}

func messages(all ...mqtt.Publish) script { return script{messages: all} }

// anyText is for output that is our own, such as the help.
func anyText(s string) string { return strings.Repeat("text", min(len(s), 1)) }

// anyTime hides the digits and names in a time.
func anyTime(s string) string {
	// a bug that later 2.0 releases lack
	s = regexp.MustCompile(`(\.\d{6})Z`).ReplaceAllString(s, "$1")
	return regexp.MustCompile(`\d{4}-\d\d-\d\dT[0-9:.]+|<[^>]*>`).ReplaceAllStringFunc(s, func(t string) string {
		return regexp.MustCompile(`\d`).ReplaceAllString(regexp.MustCompile(`[A-Za-z]+`).ReplaceAllString(t, "a"), "0")
	})
}

func connectionCases() []testCase {
	defaults := "# comment\n-u name with spaces\n\n-k 7\n-q 1\r\n"
	return append(plain(script{},
		"", "--host 127.0.0.1 --port {port}", "--unix {socket}", "-A 127.0.0.1 --nodelay", "-i me -d", "--id me --debug -V 5 -q 1",
		"-I prefix-", "--id-prefix prefix-", "-c -i me", "--disable-clean-session -i me -V mqttv5", "-V 5 -x 0x10", "-V 5 -i me -x -1",
		"-V 5 -c -i me -x 0", "-V 5 -i me -x ∞", "-x 5", "-k 5", "--keepalive 65535", "-M 1", "-V 31", "--protocol-version mqttv31 -i me",
		"-V mqttv311 --qos 1", "-u ann -P -abc", "--username -ann --pw '\xff \xfe'", "-u ann", "-V 5 -P token",
		"--will-topic w", "--will-topic w --will-payload '-1 \xff' --will-qos 2 --will-retain",
		"--will-topic w -D will will-delay-interval 5 -D will user-property k v -D will content-type t -D will message-expiry-interval 0",
		"-D CONNECT Receive-Maximum 3 -D connect maximum-packet-size 999 -D connect topic-alias-maximum 2 -D connect user-property -k -v "+
			"-D connect request-problem-information 0 -D connect request-response-information 1 -D connect session-expiry-interval 9 "+
			"-D connect authentication-method m -D connect authentication-data d",
		"--property disconnect reason-string bye -D disconnect session-expiry-interval 0 -D disconnect user-property k v",
		"-h broker.test -p 1234 --proxy socks5h://127.0.0.1:{port}", "-h broker.test --proxy socks5h://ann:a%3Ab@127.0.0.1:{port}",
		"-u refuse-134", "-u refuse-135 -V 5", "-u refuse-132 -V 5", "-u refuse-136 -V 31",
	), []testCase{
		{line: "-L mqtt://ann:secret@127.0.0.1:{port}/b/c", differs: "-L"},
		{line: "--url MQTT://ann:a%20b@127.0.0.1:{port}/b%20?c", differs: "-L"},
		{line: "-u ann -P ''", differs: "credentials"},
		{line: "-P secret", differs: "credentials"},
		{line: "-i ''", differs: "client ID"},
		{line: "-d -V 5", differs: "client ID"},
		{line: "-d -u refuse-135", differs: "client ID"},
		{line: "--quiet -u refuse-135"},
		{line: "--unix missing"},
		{line: "-p {closed}"},
		{line: "-q 1x -k 10s", differs: "numbers"},
		{line: "-k 8", files: map[string]string{".config/mosquitto_pub": defaults, ".config/mosquitto_sub": defaults}, differs: "defaults"},
		{line: "--help", loose: anyText, differs: "exit status"},
		{line: "--version", loose: anyText, differs: "exit status"},
	}...)
}

func tlsCases() []testCase {
	const secure = "-h localhost -p {port} --cafile T/ca.crt "
	return append(plain(script{},
		secure, secure+"--cert T/client.crt --key T/leaf.key", secure+"--cert T/client.crt --key T/leaf.key --keyform pem",
		secure+"--tls-version tlsv1.3", secure+"--tls-alpn x-mqtt", "-h localhost -p {port} --capath T/capath",
		"--cafile T/ca.crt --insecure", "--cafile missing", secure+"--tls-version tlsv9", secure+"--tls-engine missing",
		secure+"--cert T/client.crt --key T/leaf.key --keyform der", secure+"--cert missing --key missing",
		"--cert T/client.crt", "--keyform pem", "--tls-engine-kpass-sha1 00", "--psk 00", secure+"--psk 00 --psk-identity me",
	), []testCase{
		{line: secure + "--tls-use-os-certs"},
		{line: secure + "--ciphers ECDHE-ECDSA-AES256-GCM-SHA384", script: script{tls12: true}},
		{line: secure + "--tls-version tlsv1.2 --ciphers ECDHE+AESGCM:!AES256:!aNULL", script: script{tls12: true}},
		{line: secure, script: script{certificate: "v1.crt"}},
		{line: "--cert T/client.crt --key T/leaf.key --insecure", differs: "TLS"},
		{line: "--psk 00 --psk-identity me", unsupported: "TLS-PSK is not supported"},
	}...)
}

func usageCases() []testCase {
	cases := plain(script{},
		"--bogus", "-p 70000", "-q 3", "-q -1", "-k 65536", "-V 6", "-c", "-i a -I b", "-x soon", "-x 4294967296", "--will-qos 3",
		"--will-payload x", "--will-retain", "--will-topic a/#", "-t '\xff'", "-L http://127.0.0.1:{port}/a", "--quiet -q 9",
		"-D publish", "-D nothing a b", "-D publish color red", "-D connect content-type x", "-D publish user-property k",
		"-D auth user-property k v", "-D publish topic-alias 65536", "-D connect receive-maximum 0", "-D publish subscription-identifier 1",
		"-h", "-p", "-V", "-M", "-x", "-t", "--will-qos", "--cafile",
	)
	for _, line := range []string{
		"word", "-k 4", "-M 0", "-V 3.1.1", "-q1", "--qos=1", "-V 5 -x -1", "-V 5 -c -x 5", "-L mqtt://127.0.0.1:{port}", "-t 'a\tb'",
		"--proxy http:", "-D publish content-type a -D publish content-type b", "--conf x",
	} {
		cases = append(cases, testCase{line: line, differs: "the subcommands accept more, and repeat no secrets"})
	}
	return cases
}

func pubCases() []testCase {
	files := map[string]string{"data": "a\x00\xff\n", "empty": ""}
	long := strings.Repeat("x", 5000)
	return append(plain(script{},
		"pub -t a -m -5.2", "pub --topic -a --message '\xff\xfe'", "pub -t a -m ''", "pub -t a -m --help", "pub -t a -n -r",
		"pub -t a --null-message --retain", "pub -t a -t b -m x -q 2 -i me -d", "pub -t a -m x --repeat 3 -q 1",
		"pub -t a -m x --repeat 2 --repeat-delay 0.01 -d -i me", "pub -L mqtt://ann:secret@127.0.0.1:{port}/b/c -m x",
		"pub -t a -m x -D publish content-type t -D publish correlation-data '\xff' -D publish response-topic r "+
			"-D publish payload-format-indicator 1 -D publish message-expiry-interval 7 -D publish user-property a 1 -D "+
			"publish user-property a 2",
		"pub -t a -m x --repeat 2 -D publish topic-alias 1 -d -i me", "pub -t drop -m x -q 1",
		"pub -t a -m x -n", "pub -t a/+ -m x", "pub -t a -f missing", "pub -t a -m x --repeat-delay -1", "pub -t a -m x -v",
	), []testCase{
		{line: "pub -t a -f data", files: files},
		{line: "pub -t a --file empty", files: files},
		{line: "pub -t a -s", stdin: "a\nb\xff"},
		{line: "pub -t a -l -q 1", stdin: "a\n\n" + long + "\nlast"},
		{line: "pub -t a -l -q 2 -M 1", stdin: "a\nb\n"},
		{line: "pub -t a -l"},
		{line: "pub -t a --stdin-line", stdin: "a\r\n", differs: "-l"},
		{line: "pub -t drop -l -q 1", stdin: "a\n", differs: "-l"},
		{line: "pub -t a --stdin-file", differs: "-s"},
		{line: "pub -t a -m x --repeat 2 -q 2", differs: "--repeat"},
		{line: "pub -t a -m x --repeat 0", differs: "numbers"},
		{line: "pub -t denied -m x -q 1 -V 5", differs: "exit status"},
		{line: "pub -t denied -m x -q 2 -V 5", differs: "exit status"},
		{line: "pub -t kick -m x -q 1 -V 5 -d", differs: "exit status"},
		{line: "pub -t a -m x -q 2 -V 5", script: script{connack: mqtt.Connack{MaximumQoS: new(byte(1))}}, differs: "exit status"},
		{line: "pub -t a -m x -r -V 5", script: script{connack: mqtt.Connack{RetainAvailable: new(false)}}, differs: "exit status"},
		{line: "pub -t a", loose: anyText, differs: "help"},
	}...)
}

func subCases() []testCase {
	mixed := messages(retained(message("a/1", "old")), retained(message("a/2", "\xff\x00\x1b")), message("a/3", "new"),
		message("a/4", "last"))
	empty := messages(message("a", ""), message("a", "x"))
	// mosquitto_sub loses its DISCONNECT if it leaves messages unread, so each case gets only as
	// many as it needs.
	first := func(n int) script { return messages(mixed.messages[:n]...) }
	return slices.Concat(plain(mixed,
		"sub -t a/# -C 4", "sub -t a/# -C 4 --verbose -N", "sub -t a/# -C 2 -R", "sub -t a/# -T a/1 --filter-out +/3 -C 2",
		"sub -t a/# -C 4 --random-filter 1000",
	), plain(first(3),
		"sub --topic a/# -t b -C 3 -v", "sub -t a/# -C 1 -R -V 5", "sub -t a/# --retained-only",
	), plain(first(1),
		"sub -t a/# -C 1 -V 5 --retain-as-published -d -i me", "sub -L mqtt://127.0.0.1:{port}/a/# -C 1",
		"sub -t a -C 1 -D subscribe subscription-identifier 7",
	), plain(script{},
		"sub -t a -E -d -i me", "sub -t a -W 2", "sub -t a -W 2 --quiet -V 5 --will-topic w", "sub", "sub -t a -U a/#/b", "sub -t a -m x",
		"sub -t a --random-filter 0",
	), []testCase{
		{line: "sub -t a/# --remove-retained -T a/2 -W 2", script: mixed},
		{
			line:   "sub -t a -U b -C 1 -d -i me -D unsubscribe user-property k v",
			script: script{messages: mixed.messages[:1], unsubscribe: true},
		},
		{line: "sub -t a --unsubscribe b -C 1", script: script{messages: mixed.messages[:1], unsubscribe: true}},
		{line: "sub -t a -q 1 -C 2 -d -i me", script: messages(withQoS(message("a", "1"), 1, 7), withQoS(message("a", "2"), 1, 8))},
		{line: "sub -t a -q 2 -C 1 -d -i me", script: messages(withQoS(message("a", "1"), 2, 7)), differs: "QoS 2"},
		{line: "sub -t drop -C 1 -d -i me", script: first(1), differs: "reconnecting"},
		{line: "sub -t kick -V 5 -d", differs: "exit status"},
		{line: "sub -t denied -d", differs: "exit status"},
		{line: "sub -t a -t denied -C 1 -d -V 5", script: first(1), differs: "exit status"},
		{line: "sub -t a -C 2", script: empty, differs: "empty messages"},
		{line: "sub -t a -C 2 -v", script: empty, differs: "empty messages"},
		{line: "sub -t a -C 2 -v -N", script: empty, differs: "empty messages"},
		{line: "sub -t a/#/b", differs: "filters"},
		{line: "sub -t a -T a+", differs: "filters"},
		{line: "sub -t a -V 5 -c -x 5", differs: "client ID"},
		{line: "sub -t a -C 0", differs: "numbers"},
		{line: "sub -t a -W 0.5", differs: "numbers"},
		{line: "sub -t a -R --retained-only", differs: "--retained-only"},
	})
}

func formatCases() []testCase {
	full := withQoS(message("topic/ü", "payload"), 1, 42)
	full.HasMessageExpiry, full.MessageExpiry, full.SubscriptionIDs = true, 60, []uint32{300}
	full.HasPayloadFormat, full.PayloadFormat, full.ContentType = true, 1, []byte("text/plain")
	full.ResponseTopic, full.CorrelationData = []byte("reply"), []byte("id")
	full.User = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("1")}, {Key: []byte("k"), Value: []byte(`"2"`)}}
	var all []string
	for _, verb := range "%ACDEFlmpPqrRStxX" {
		for _, width := range []string{"", "3", "20", "-20", "020", "-020", ".2", "6.2", "-6.2"} {
			all = append(all, "%"+width+string(verb))
		}
	}
	every, start := strings.Join(all, "|"), "sub -t a -V 5 -C 1 -F "
	document := message("a",
		` {"a": [1, 2.50, {"b": null}, [], 1e3, 1e400, 0.1, 12345678901234567890], "c": {}, "\u00fc\/": "<\n\"", "d": true}`)
	odd := messages(message("a", ""), message("a", "\x01\xff\t\x00rest"), document, message("a", "-7"))
	return append(plain(script{}, start+"%z", start+"%-5", start+"%", start+"%5.", start+"%--5t"), []testCase{
		{line: start + regexp.MustCompile(`%[^|]*A\|`).ReplaceAllString(every, ""), script: messages(full)},
		{line: start + every, script: messages(retained(message("a", ""))), differs: "absent properties"},
		{line: start + `\\\0\a\e\n\r\t\v@@%p -N`, script: messages(full)},
		{
			line: start + "'%I %30I <%U> <@Y-@m-@d @H:@M:@S.@N @a @A @b @B @h @C @D @F @g @G @I @j @p @P @r @R @s @T @u @U " +
				"@V @w @W @x @X @y>@z@Z@n@t'",
			script: messages(full), loose: anyTime,
		},
		{line: start + "%j", script: messages(withQoS(message("a", "x \"y\""), 1, 3)), loose: anyTime},
		{line: start + "%J --pretty", script: messages(message("a", `{"a":[1,{"b":2}],"c":{}}`)), loose: anyTime},
		{line: start + "%j%j --pretty", script: messages(full), loose: anyTime, differs: "JSON"},
		{line: start + `%j\n%J -C 4`, script: odd, loose: anyTime, differs: "JSON"},
		{line: start + "%J -C 4 --pretty", script: odd, loose: anyTime, differs: "JSON"},
		{line: start + "@%@Q", script: messages(full), differs: "-F"},
		{line: start + "''", script: messages(full), differs: "-F"},
		{line: start + `\q`, differs: "-F"},
		{line: start + `\`, differs: "-F"},
		{line: start + "@", differs: "-F"},
	}...)
}
