package tools

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The numbers among the exceptions are left to their own checks.
func TestEveryEmptyOptionIsRefused(t *testing.T) {
	const common = "-q -u -P -i -I --will-payload --will-qos"
	for which, want := range map[tool]string{pub: "-m --repeat-delay " + common, sub: "-F " + common, passwd: "-I"} {
		for _, mosquitto := range []bool{false, true} {
			var accepted []string
			for _, f := range flagsOf(which, mosquitto) {
				if f.Value == "" {
					continue
				}
				args := []string{f.Names[0], ""}
				err := newOptions(which, Env{Mosquitto: mosquitto}).parse(args)
				if which == passwd {
					_, err = new(Passwd).parse(&scanner[Passwd]{tool: passwd, mosquitto: mosquitto, table: passwdOptions(), args: args})
				}
				if !strings.Contains(fmt.Sprint(err), f.Names[0]+" is empty") {
					accepted = append(accepted, f.Names[0])
				}
			}
			if got := strings.Join(accepted, " "); got != want {
				t.Errorf("%s accepts empty values for %q, want %q", which.command(mosquitto), got, want)
			}
		}
	}
}

func TestEmptyPartsAreRefused(t *testing.T) {
	for _, line := range []string{"--cafile=", "-L mqtt:///a", "-L mqtt://u:p@:1883/a", "-L mqtt://h/a --topic="} {
		if err := newOptions(pub, Env{}).load(strings.Fields(line)); !strings.Contains(fmt.Sprint(err), "is empty") {
			t.Errorf("%s: %v", line, err)
		}
	}
	for line, want := range map[string]string{"-b||u|p": "file name", "-D|f|": "user name", "-b|f|u|": "password"} {
		var stderr strings.Builder
		p, _ := ParsePasswd(strings.Split(line, "|"), Env{Stdout: io.Discard, Stderr: &stderr})
		if p != nil || !strings.Contains(stderr.String(), want+" is empty") {
			t.Errorf("passwd %s: %s", line, &stderr)
		}
	}
}

func TestEmptyUserIsAnonymous(t *testing.T) {
	for line, want := range map[string]string{"": "configured", "--user=": ""} {
		c := Connector{o: newOptions(pub, Env{}), node: Node{Credentials: func(string) (string, string) { return "configured", "p" }}}
		testutil.Must(t, c.o.load(strings.Fields(line)))
		var connect mqtt.Connect
		c.setCredentials(&connect)
		if string(connect.Username) != want {
			t.Errorf("%q logs in as %q", line, connect.Username)
		}
	}
}
