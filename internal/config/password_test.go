package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestPasswordKey(t *testing.T) {
	conf := confDir(t, ServiceConf, "", "passwords", hashedAlice)
	env := []string{"ROCKETMQTT_USERNAME=home", "ROCKETMQTT_PASSWORD=s3cret\n"}
	for _, tt := range []struct{ set, listener, want string }{
		{"", "tcp", "password"},
		{"passwordFile=passwords", "tcp", "file,users,password"},
		{"allowAnonymous=true", "tcp", "password,anonymous"},
		{"passwordFile=passwords login=password,file", "tcp", "password,file"},
		{"passwordFile=passwords login=file mqttWsLogin=password", "ws", "password"},
		{"listener.a.port=1999", "a", "password"},
		{"listener.a.port=1999 listener.a.passwordFile=passwords", "a", "file"},
		{"listener.a.port=1999 listener.a.login=password login=users", "a", "password"},
	} {
		c, r := mustLoad(t, Options{ConfDir: conf, Environ: env, Set: strings.Fields(tt.set)})
		l := c.Listener(tt.listener)
		if strings.Join(l.Methods, ",") != tt.want || !slices.Equal(l.BindAddress, []string{"*"}) || c.Auth.Password != "s3cret" {
			t.Errorf("%q: methods %v on %v, password %q; want %s", tt.set, l.Methods, l.BindAddress, c.Auth.Password, tt.want)
		}
		if shown := fmt.Sprint(*r, c.Review(func(string) bool { return false }), SharedValues(c, c)); strings.Contains(shown, "s3cret") {
			t.Errorf("%q: the password is shown: %s", tt.set, shown)
		}
	}

	old, _ := mustLoad(t, Options{Environ: env})
	next, _ := mustLoad(t, Options{Environ: env, Set: []string{"password=new"}})
	if keys := Changed(old, next); !slices.Equal(keys, []string{"password"}) {
		t.Errorf("the keys that need a restart are %q", keys)
	}
}

func TestInvalidPasswordKey(t *testing.T) {
	for set, want := range map[string]string{
		"username=u":                              "for a plain password, set password instead of secretKey",
		"username=u password=":                    "for a plain password",
		"username=u passwd=s3cret":                "did you mean password?",
		"password=s3cret":                         "password (--set) is set, but username is not",
		"username=u\x01 password=s3cret":          "control characters",
		"password=s3cret login=password":          "is set, but username is not",
		"username=u secretKey=k login=password":   "lists password: set username and password",
		"username=u password=p login=signature":   "lists signature: set username and secretKey",
		"username=u password=p login=anonymous":   "accepts clients without authentication",
		"passwordF=passwords allowAnonymous=true": "unknown key",
	} {
		_, _, err := Load(Options{Set: strings.Fields(set)})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v; want %q", set, err, want)
		}
	}
}

func TestPasswordBesideSignaturesChangesNothing(t *testing.T) {
	without, _ := mustLoad(t, Options{Set: []string{"username=u", "secretKey=k"}})
	with, report := mustLoad(t, Options{Set: []string{"username=u", "secretKey=k", "password=s3cret"}})
	if keys := Changed(without, with); keys != nil || len(report.Warnings) != 1 || strings.Contains(fmt.Sprint(*report), "s3cret") {
		t.Errorf("changes %q, with the warnings %q", keys, report.Warnings)
	}
}
