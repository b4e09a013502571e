package doctor

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// examineCertificates reports when the configured certificate files expire.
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
			found = append(found, Finding{Text: fmt.Sprintf("certificate %s: valid until %s", c.Path, c.Expiry().Format(time.DateOnly))})
		}
	}
	return found
}

// CertificateWarnings returns a line for each configured certificate that expires soon or is not
// valid.
func CertificateWarnings(cfg *config.Config) (lines []string) {
	chains, _ := node.LoadCertificates(cfg) // node.LoadConfig reports the errors
	for _, p := range certs.Problems(chains, time.Now()) {
		lines = append(lines, p.Line())
	}
	return lines
}
