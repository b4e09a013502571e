package config

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// ImageEnviron returns the variables of the container image.
func ImageEnviron(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile("../../Dockerfile")
	testutil.Must(t, err)
	return strings.Fields(regexp.MustCompile(`(?m)^ENV (ROCKETMQTT_.*)`).FindStringSubmatch(string(text))[1])
}

// Accepts reports whether a value is valid for the key by itself.
func (k *Key) Accepts(value string) bool {
	c := &Config{}
	for _, s := range sections() {
		if strings.HasPrefix(k.Name, s.prefix+".") {
			s.add(c, anyName)
		}
	}
	return k.set(c, value) == nil
}
