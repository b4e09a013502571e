package config

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const envPrefix = "ROCKETMQTT_"

// envName converts a key to upper snake case. For example, maxPacketSizeInByte becomes
// MAX_PACKET_SIZE_IN_BYTE.
func envName(key string) string {
	if dot := strings.LastIndexByte(key, '.'); dot >= 0 { // a key of a section
		return strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key[:dot+1])) + envName(key[dot+1:])
	}
	if strings.Contains(key, "_") {
		return strings.ToUpper(key)
	}
	var b strings.Builder
	lower := false
	for _, r := range key {
		if lower && unicode.IsUpper(r) {
			b.WriteByte('_')
		}
		lower = !unicode.IsUpper(r)
		b.WriteRune(unicode.ToUpper(r))
	}
	return b.String()
}

// readEnv extracts the settings with a prefix from environ, which has the format of os.Environ.
// Underscores in a key are ignored, so ROCKETMQTT_MQTTPORT works too. ROCKETMQTT_CONF and
// ROCKETMQTT_DOCTOR_PASSWORD are skipped because they set command-line flags.
func readEnv(environ []string, prefix string, keys []Key) []setting {
	names := make(map[string]string, len(keys))
	for n, k := range index(keys) {
		names[NormalizeKey(envName(n))] = k.Name
	}
	var out []setting
	for _, e := range slices.Sorted(slices.Values(environ)) {
		name, value, _ := strings.Cut(e, "=")
		rest, ours := strings.CutPrefix(name, prefix)
		if !ours || rest == "CONF" || rest == "DOCTOR_PASSWORD" {
			continue
		}
		key, known := names[NormalizeKey(rest)]
		if !known {
			key = rest
		}
		out = append(out, setting{key: key, value: value, from: name})
	}
	return out
}

// NormalizeKey removes separators and letter case, so that all spellings of a key compare equal.
func NormalizeKey(s string) string {
	return strings.Map(func(r rune) rune {
		// text copied from web pages can contain invisible characters
		if unicode.IsSpace(r) || strings.ContainsRune("_-.\u200b\ufeff", r) {
			return -1
		}
		return unicode.ToUpper(r)
	}, s)
}

// serviceVariable matches the environment variables that Kubernetes sets for each Service in the
// namespace, in the style of Docker links. For example, a Service named rocketmqtt-mqtt produces
// ROCKETMQTT_MQTT_PORT=tcp://10.96.12.7:1883.
var serviceVariable = regexp.MustCompile(`(^|_)(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$`)

// withoutServices removes the variables of Kubernetes Services from environ. It also returns their
// names.
func withoutServices(environ []string) (rest, services []string) {
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		key, ours := strings.CutPrefix(name, envPrefix)
		address := strings.HasSuffix(key, "PORT") && strings.Contains(value, "://")
		if ours && (address || serviceVariable.MatchString(key)) {
			services = append(services, name)
		} else {
			rest = append(rest, e)
		}
	}
	slices.Sort(services)
	return rest, services
}
