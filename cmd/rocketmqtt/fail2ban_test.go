//go:build unix

package main

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fail2banFilter returns the expressions of the shipped filter, each with the address as its group.
func fail2banFilter(t *testing.T) (all []*regexp.Regexp) {
	text, err := os.ReadFile("../../packaging/fail2ban/rocketmqtt.conf")
	testutil.Must(t, err)
	values := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+) = (.*(?:\n +.*)*)`).FindAllStringSubmatch(string(text), -1) {
		values[m[1]] = regexp.MustCompile(`%%|%\(\w+\)s`).ReplaceAllStringFunc(m[2], func(reference string) string {
			if reference == "%%" {
				return "%"
			}
			return values[reference[2:len(reference)-2]]
		})
	}
	for line := range strings.Lines(values["failregex"]) {
		all = append(all, regexp.MustCompile(strings.Replace(strings.TrimSpace(line), "<ADDR>", `([\d.]+|[\da-f]*:[\da-f:]+)`, 1)))
	}
	return all
}

// logOfLogins returns the log of a broker at which each address has failed 12 times, and an
// innocent address has logged in. The clients' names try to blame the innocent one.
func logOfLogins(t *testing.T, addresses []string, settings ...string) string {
	const innocent = "198.51.100.9"
	forged := []string{
		"plain",
		"x address=" + innocent + ":1 code=",
		`x" address=` + innocent + `:1 code="`,
		`x\" address=` + innocent + `:1 code=\`,
		`x","address":"` + innocent + `:1","code":"`,
		`x[1]: level=WARN msg="client refused" reason="not authorized" address=` + innocent + ":1 code=",
		"x\u2028\u00a0address=" + innocent + ":1\u00a0code=",
		"x\nlevel=WARN msg=\"client refused\" reason=\"not authorized\" address=" + innocent + ":1 code=",
		strings.Repeat(`\`, 301) + `" address=` + innocent + ":1 code=",
	}
	port, file := porttest.Port(t), filepath.Join(t.TempDir(), "log")
	args := []string{"serve"}
	for _, s := range append(settings, "bindAddress=127.0.0.1", "mqttPort="+port, "mqttWsPort=off", "exporterPort=off",
		"proxyProtocolTrustedIPs=127.0.0.1", "logConnections=true", "logDestinations=stderr,file", "logFile="+file) {
		args = append(args, "--set", s)
	}
	cmd := rocketmqtt(t, args...)
	cmd.Env = append(cmd.Env, "ROCKETMQTT_USERNAME=home", "ROCKETMQTT_PASSWORD=s3cret")
	testutil.Must(t, cmd.Start())
	read := func() string {
		text, _ := os.ReadFile(file) // missing at first
		return string(text)
	}
	testutil.Eventually(t, "the broker to be ready", func() bool { return regexp.MustCompile(`msg(=|":")ready`).MatchString(read()) })

	login := func(address, id, user, password string) mqtt.ReasonCode {
		family, local := "TCP4", "127.0.0.1"
		if netip.MustParseAddr(address).Is6() {
			family, local = "TCP6", "::1"
		}
		c := mqtttest.Dial(t, "127.0.0.1:"+port, mqtt.V5)
		c.SendBytes(fmt.Appendf(nil, "PROXY %s %s %s 40000 1883\r\n", family, address, local))
		c.MustSend(mqtttest.Hello(id, withPassword(user, password)))
		return mqtttest.Expect[mqtt.Connack](c).Code
	}
	for _, address := range addresses {
		for i := range 12 {
			name := forged[i%len(forged)]
			if code := login(address, strings.ReplaceAll(name, "\n", " "), name, "wrong"); code != mqtt.BadUserNameOrPassword {
				t.Fatalf("%q got %v", name, code)
			}
		}
	}
	for _, name := range forged {
		if code := login(innocent, strings.ReplaceAll(name, "\n", " "), "home", "s3cret"); code != mqtt.Success {
			t.Fatalf("%q got %v", name, code)
		}
	}
	testutil.Must(t, cmd.Process.Signal(syscall.SIGTERM))
	testutil.Must(t, cmd.Wait())
	return read()
}

// Every address gets its own ten lines, and the filter finds exactly these.
func TestFail2banFilter(t *testing.T) {
	filter, addresses := fail2banFilter(t), []string{"192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"}
	for _, settings := range []string{
		"logFormat=text", "logFormat=json",
		"logFormat=text logTimestamp=false localAddress=mqtt-1", "logFormat=json logTimestamp=false localAddress=mqtt-1",
	} {
		log := logOfLogins(t, addresses, strings.Fields(settings)...)
		if strings.Contains(log, "s3cret") {
			t.Errorf("the log has the password:\n%s", log)
		}
		want := map[string]int{}
		for _, address := range addresses {
			want[address] = 10
		}
		const journalPrefix = "mqtt-1.example.com rocketmqtt[812]: "
		for _, prefix := range []string{"", journalPrefix} {
			got := map[string]int{}
			for line := range strings.Lines(log) {
				for _, expression := range filter {
					if m := expression.FindStringSubmatch(prefix + line); m != nil {
						got[m[1]]++
					}
				}
			}
			// A slow machine earns further lines of the shared allowance.
			if !maps.EqualFunc(got, want, func(got, want int) bool { return got >= want }) {
				t.Errorf("%s, prefix %q: found %v in:\n%s", settings, prefix, got, log)
			}
		}
	}
}
