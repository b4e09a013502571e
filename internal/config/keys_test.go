package config

import (
	"maps"
	"reflect"
	"strings"
	"testing"
)

// Key names must stay distinct after normalization, including as environment variables.
func TestKeysAreUnique(t *testing.T) {
	seen := map[string]string{}
	for _, k := range Keys() {
		for _, n := range append([]string{k.Name}, k.Aliases...) {
			if other, ok := seen[NormalizeKey(envName(n))]; ok {
				t.Errorf("%s and %s map to the same environment variable", other, n)
			}
			seen[NormalizeKey(envName(n))] = n
		}
	}
}

// Defaults are declared in canonical form, so that the documentation and `check` agree.
func TestDefaultsAreCanonical(t *testing.T) {
	for _, k := range Keys() {
		if k.Default == "" {
			continue
		}
		var c Config
		if err := k.set(&c, k.Default); err != nil {
			t.Errorf("%s: default %q: %v", k.Name, k.Default, err)
			continue
		}
		if got := k.get(&c); got != k.Default {
			t.Errorf("%s: default %q is shown as %q", k.Name, k.Default, got)
		}
	}
}

// Every Config field is set by a key, and every key that has an effect sets a different field.
func TestKeysAndFieldsMatch(t *testing.T) {
	samples := []string{
		"7", "true", "SYNC_FLUSH", "128MB", "2m", "error", "json", "rocketmq", "::1", "h:1", "text", "never",
		"file", "http://h:1/x", "a=b", "dns", "username", "status", "close", "1s", "MQTT_SYS_A_",
		"equal", "emqx4", "GET", "drop", "daemon", "a tag=b",
	}
	set := map[string]string{
		"Auth.LoopbackOnly": "allowAnonymous", "Risks": "several", // derived in complete
		"Notices":    "several",
		"Settings":   "all",
		"HTTP.Ports": "the ports", "HTTP.Log": "logLevel", // filled in by package node
		"HTTP.Dial": "node.Host", "HTTP.MaxCached": "memoryLimit",
		"Auth.Functions.Authenticate": "Options.Functions", "Auth.Functions.Authorize": "Options.Functions",
		"Auth.Functions.Validate": "Options.Functions", "Store.Predecessor": "Options.Predecessor",

		"TLS.ClientCADir": "listener.NAME.caDir", "TLS.MinVersion": "listener.NAME.tlsMinVersion", "TLS.Ciphers": "listener.NAME.ciphers",
		"TLS.SkipClientCert": "listener.NAME.caForChainOnly", "Connections.MaxPacketIsDirective": "Options.Base",
	}
	for _, k := range Keys() {
		if k.IgnoredReason != "" {
			continue
		}
		changed := ""
		for _, s := range samples {
			var c Config
			if k.set(&c, s) != nil {
				continue
			}
			for name, v := range fieldsOf(reflect.ValueOf(c), "") {
				if !v.IsZero() {
					changed = name
				}
			}
		}
		if other, taken := set[changed]; changed == "" || taken {
			t.Errorf("%s sets field %q, which is also set by %q", k.Name, changed, other)
		}
		set[changed] = k.Name
	}
	for name, v := range fieldsOf(reflect.ValueOf(Config{}), "") {
		isSection := v.Kind() == reflect.Map && v.Type().Elem().Kind() == reflect.Pointer
		if set[name] == "" && !isSection {
			t.Errorf("no key sets Config.%s", name)
		}
	}
}

// fieldsOf returns the leaf fields of a struct by their dotted path, such as Listeners.TLS.Methods.
func fieldsOf(v reflect.Value, prefix string) map[string]reflect.Value {
	all := map[string]reflect.Value{}
	for i := range v.NumField() {
		name := prefix + v.Type().Field(i).Name
		if v.Field(i).Kind() == reflect.Struct {
			maps.Copy(all, fieldsOf(v.Field(i), name+"."))
			continue
		}
		all[name] = v.Field(i)
	}
	return all
}

func TestEnvNames(t *testing.T) {
	for key, want := range map[string]string{
		"mqttPort": "MQTT_PORT", "maxPacketSizeInByte": "MAX_PACKET_SIZE_IN_BYTE", "NAMESRV_ADDR": "NAMESRV_ADDR",
		"clientP2pTopic": "CLIENT_P2P_TOPIC", "username": "USERNAME",
	} {
		if got := envName(key); got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}

func TestDistance(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want int
	}{
		{"", "", 0},
		{"", "abc", 3},
		{"abc", "abc", 0},
		{"abc", "acb", 1},
		{"abc", "abxc", 1},
		{"kitten", "sitting", 3},
		{"abcd", "badc", 2},
	} {
		if got := editDistance(tt.a, tt.b); got != tt.want {
			t.Errorf("%s to %s: got %d, want %d", tt.a, tt.b, got, tt.want)
		}
	}
}

// Key descriptions end with a period and can be placed in a Markdown table.
func TestDocs(t *testing.T) {
	for _, k := range append(Keys(), SectionKeys()...) {
		if k.IgnoredReason == "" && (!strings.HasSuffix(k.Doc, ".") || strings.ContainsAny(k.Doc, "|\n")) {
			t.Errorf("%s: %q", k.Name, k.Doc)
		}
	}
}
