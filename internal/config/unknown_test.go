package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnknownKeysAreErrors(t *testing.T) {
	for want, o := range map[string]Options{
		`service.conf:2: unknown key "bindAdress"; did you mean bindAddress? Then write bindAddress=127.0.0.1`: {
			ConfDir: confDir(t, ServiceConf, "\nbindAdress=127.0.0.1"),
		},
		`--set: unknown key "enableTlsServr"; did you mean enableTlsServer? Then write enableTlsServer=true`: {
			Set: []string{"enableTlsServr=true"},
		},
		"ROCKETMQTT_ACL_FILES: unknown key; did you mean ROCKETMQTT_ACL_FILE?": {Environ: []string{"ROCKETMQTT_ACL_FILES=/a"}},
		"ROCKETMQTT_FIREWALL: unknown key; remove it":                          {Environ: []string{"ROCKETMQTT_FIREWALL="}},
		`unknown key "onlyMyDevices"; remove it`:                               {Set: []string{"onlyMyDevices=true"}},
		"a conf file has no sections":                                          {ConfDir: confDir(t, ServiceConf, "[listener.a]")},
		"Then write secretKey=VALUE":                                           {Set: []string{"secretKye=s3cret"}},
		"Then write consolePort=VALUE":                                         {Set: []string{"consolePost=s3cret"}},
		`unknown key "********"`:                                               {Set: []string{"s3cretczNjcmV0=="}},
	} {
		if _, _, err := Load(o); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestHugeConfigurationsAreRefusedBriefly(t *testing.T) {
	for format, want := range map[string]string{
		"listener.l%d.port=1\n": "service.conf:1001: a configuration may have at most 1000 listeners",
		"bridge.b%d.topics=#\n": "service.conf:1001: a configuration may have at most 1000 bridges",
		"unknown%d=1\n":         "service.conf:100: unknown key",
	} {
		var text strings.Builder
		for i := range 3 * MaxSections {
			fmt.Fprintf(&text, format, i)
		}
		_, _, err := Load(Options{ConfDir: confDir(t, ServiceConf, text.String())})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Count(err.Error(), "\n") > maxErrors {
			t.Errorf("got %.500v, want %s", err, want)
		}
	}
}
