package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// expiredCertificate writes a private key and a certificate that expired yesterday. It returns the
// settings that use them.
func expiredCertificate(t *testing.T) (set []string) {
	t.Helper()
	cert, key := certtest.SelfSigned(t, "broker", certtest.DaysLeft(-1, 30)).Files()
	return []string{"enableTlsSever=true", "mqttTlsPort=0", "sslServerCertFile=" + cert, "sslServerKeyFile=" + key}
}

// For an installation with a single fault, doctor names the cause and gives a hint.
func TestExamineNamesTheCause(t *testing.T) {
	nobody := porttest.Addr(t)
	for name, c := range map[string]struct {
		set  []string
		off  bool // the broker cannot start with these settings
		want string
	}{
		"wrong name server":   {[]string{"NAMESRV_ADDR=" + nobody}, true, "name server " + nobody},
		"expired certificate": {expiredCertificate(t), false, ": expired on"},
		"full disk":           {[]string{"diskReserve=1048576GB"}, false, "the disk is full: "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := configWithFreePorts(t, c.set...)
			if !c.off {
				runUntilHealthy(t, cfg, "/healthz")
			}
			var found []Finding
			testutil.Eventually(t, "doctor reports "+c.want, func() bool {
				found = Examine(t.Context(), cfg, endpoint.Credentials{})
				return slices.ContainsFunc(found, func(f Finding) bool {
					return f.Level == Broken && strings.Contains(f.Text, c.want) && f.Hint != ""
				})
			})
		})
	}
}
