package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// examineCertificates reports when the configured certificate files expire, and why clients may
// reject them.
func examineCertificates(cfg *config.Config, now time.Time) (found []Finding) {
	chains, errs := node.LoadCertificates(cfg)
	for _, err := range errs {
		found = append(found, Finding{Level: Broken, Text: err.Error(), Hint: "TLS listeners cannot start with these files"})
	}
	// The problems come first, because Examine keeps only the first finding about each file.
	for _, p := range certs.Problems(chains, now) {
		found = append(found, findingOf(p))
	}
	for _, c := range chains {
		if c.Problem(now) == nil {
			found = append(found, examineChain(cfg, c))
		}
	}
	return found
}

// examineChain reports on a chain that is within its validity period.
func examineChain(cfg *config.Config, c certs.Chain) Finding {
	f := Finding{Text: fmt.Sprintf("certificate %s: valid until %s", c.Path, c.Expiry().Format(time.DateOnly))}
	serves := func(l *config.Listener) bool { return l.TLS.Enabled && l.TLS.CertFile == c.Path }
	if !slices.ContainsFunc(cfg.AllListeners(), serves) && c.Path != cfg.Console.CertFile {
		return f // a client certificate
	}
	if hosts := c.Hosts(); len(hosts) > 0 {
		f.Text += " for " + termtext.Truncate(strings.Join(hosts, ", "), maxHostsWidth)
	}
	if flaws := c.ServerFlaws(); flaws != nil {
		f.Level, f.Text = Doubtful, f.Text+", but some clients reject it: "+strings.Join(flaws, "; ")
		f.Hint = "issue it again as in docs/guides/tls.md#tls, or use the certificate of rocketmqtt init"
		if command := c.RenewCommand(); command != "" {
			f.Hint = "as the user that ran init, run " + command +
				"; if clients use aioquic or Twisted, first read docs/guides/tls.md#small-devices"
		}
	}
	return f
}

// maxHostsWidth shortens the list of a certificate that serves many sites.
const maxHostsWidth = 200

// CertificateWarnings returns a line for each configured certificate that expires soon or is not
// valid.
func CertificateWarnings(cfg *config.Config) (lines []string) {
	chains, _ := node.LoadCertificates(cfg) // node.LoadConfig reports the errors
	for _, p := range certs.Problems(chains, time.Now()) {
		lines = append(lines, p.Line())
	}
	return lines
}
