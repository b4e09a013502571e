package config

import (
	"strings"
	"testing"
)

// Up to version 0.8, a mosquitto.conf without lines about persistence left dataDir at its default.
func TestEarlierStoreStaysInUse(t *testing.T) {
	for _, set := range []string{"persistence=true", "NAMESRV_ADDR=localhost:1"} {
		c, _ := mustLoad(t, Options{
			Base: []Setting{{Key: "dataDir", Value: "rocketmqtt-data", From: MosquittoDefault}}, Set: []string{set},
			HasStore: func(dir string) bool { return dir == "data" },
		})
		if c.Store.DataDir != "data" {
			t.Errorf("%s: dataDir is %s", set, c.Store.DataDir)
		}
	}
}

func TestImageRanksBelowFiles(t *testing.T) {
	const login = "passwordFile=/p consolePassword=a-long-password "
	for _, tt := range []struct {
		lines, variable string
		hasStore        bool
		want            string // the addresses of MQTT, the metrics and the console, and dataDir
	}{
		{lines: login, want: "* * * /data"},
		{lines: "allowAnonymous=true", want: "* * localhost /data"},
		{lines: login + "bindAddress=10.0.0.1 exporterAddress=::1 consoleAddress=10.0.0.2", want: "10.0.0.1 ::1 10.0.0.2 /data"},
		{lines: login + "bindAddress=127.0.0.1", want: "127.0.0.1 * localhost /data"},
		{lines: login + "bindAddress=127.0.0.1", variable: "ROCKETMQTT_BIND_ADDRESS=*", want: "* * * /data"},
		{lines: login + "dataDir=/mine", want: "* * * /mine"},
		{lines: login + "dataDir=/mine", hasStore: true, want: "* * * /data"},
		{lines: login + "dataDir=${stateDir}", want: "* * * /data"},
		{lines: login, variable: "ROCKETMQTT_DATA_DIR=/mine", hasStore: true, want: "* * * /mine"},
	} {
		c, r := mustLoad(t, Options{
			ConfDir:  confDir(t, ServiceConf, strings.ReplaceAll(tt.lines, " ", "\n")),
			Environ:  append(ImageEnviron(t), tt.variable),
			HasStore: func(dir string) bool { return tt.hasStore && dir == "/data" },
		})
		got := strings.Join([]string{c.Listeners.BindAddress[0], c.Metrics.Address[0], c.Console.Address[0], c.Store.DataDir}, " ")
		isBypassed := tt.hasStore && tt.variable == ""
		if got != tt.want || (r.Warnings != nil) != isBypassed {
			t.Errorf("%+v: got %s, and %q", tt, got, r.Warnings)
		}
	}
}
