package remoting

import "testing"

func TestHostPort(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.0.1:10911":          "10.0.0.1:10911",
		"broker-a.svc:10911":      "broker-a.svc:10911",
		"::1:10911":               "[::1]:10911", // the form that brokers register
		"[::1]:10911":             "[::1]:10911",
		"2001:db8::1:2:9876":      "[2001:db8::1:2]:9876",
		"fe80::1%eth0:10911":      "[fe80::1%eth0]:10911",
		"::ffff:10.0.0.1:10911":   "[::ffff:10.0.0.1]:10911",
		"0:0:0:0:0:0:0:1:10911":   "[0:0:0:0:0:0:0:1]:10911", // Java's getHostAddress
		"":                        "",
		"10.0.0.1":                "",
		"host:":                   "",
		":10911":                  "",
		"host:0":                  "",
		"host:70000":              "",
		"host:http":               "",
		"::1":                     "", // no port
		"2001:db8::1":             "",
		"[::1:10911":              "",
		"::1]:10911":              "",
		"[host]:10911":            "",
		"http://10.0.0.1:10911":   "",
		"10.0.0.1:10911:10912":    "",
		"[10.0.0.1]:10911":        "",
		"1.2.3.4:9876;5.6.7.8:98": "",
	} {
		got, err := HostPort(addr)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v, want %q", addr, got, err, want)
		}
	}
}
